# A stand-in for an encrypted file. It is enough for an evaluation.
