"""A preprocessor of mdBook. It turns the links that leave docs/ into links to the repository, because the book has only the files of docs/.

The pages keep relative links, which work on GitHub and in a checkout, and which tests/test_docs.py checks.
"""

import json
import posixpath
import re
import sys
from typing import Any

# The first two alternatives are code, whose text must not change.
CODE_OR_LINK = re.compile(r"^ *```.*?^ *```|`[^`\n]*`|\]\((\.\./[^)\s]*)\)", re.MULTILINE | re.DOTALL)


def rewritten(text: str, page: str, repository: str) -> str:
    """The text of a page, whose path is relative to docs/."""

    def link(found: re.Match[str]) -> str:
        if found[1] is None:
            return found[0]
        target = posixpath.normpath(posixpath.join("docs", posixpath.dirname(page), found[1]))
        return found[0] if target.startswith("docs/") else f"]({repository}/blob/main/{target})"

    return CODE_OR_LINK.sub(link, text)


def rewrite_chapters(items: list[Any], repository: str) -> None:
    for item in items:
        if isinstance(item, dict) and (chapter := item.get("Chapter")):
            chapter["content"] = rewritten(chapter["content"], chapter["source_path"], repository)
            rewrite_chapters(chapter["sub_items"], repository)


# mdBook first asks with the arguments `supports RENDERER`, and takes success for a yes.
if __name__ == "__main__" and len(sys.argv) == 1:
    context, book = json.load(sys.stdin)
    rewrite_chapters(book["items"], context["config"]["output"]["html"]["git-repository-url"])
    json.dump(book, sys.stdout)
