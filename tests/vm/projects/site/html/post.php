<?php file_put_contents("posts.txt", $_GET["text"] . "\n", FILE_APPEND) or http_response_code(500);
