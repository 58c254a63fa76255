"""Detects and reads the formats of text files: compression, encoding and line ends.

Where to begin:

- `file_format_detection`: `form_of` detects a file's format once, when the job is submitted. `content` opens the file for a task.
- `compression`: recognizes and decompresses gzip, bzip2, xz and zstd.
- `encodings`: parses the names of encodings, and recognizes byte-order marks.
- `decode_errors`: explains bytes that cannot be decoded.
"""
