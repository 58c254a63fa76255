"""The file formats of data sets: CSV, JSON lines, Parquet, plain lines, and bloompy's own `.rows`.

This package turns the records of files into typed rows, and writes rows back to files. It knows nothing about rules or jobs.

Where to begin:

- `reader` defines the interface that the reader of each format implements.
- `file_discovery` finds the files of a data set, chooses their reader, and cuts them into splits.
- `partition_folders` and `partitioned_reader` add the columns that folders such as `country=de/` give.
- `csv_non_records` tells the records of a CSV file from blank lines and repeated headers.
- `type_conversion` converts the fields of records to the declared types, and `error_hints` explains fields that do not fit.
- `writer` writes output files.
- `schema_inference` suggests a declaration for existing files, for the command `bloompy mr columns`.
"""
