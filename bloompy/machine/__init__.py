"""What one process sees of its computer. `files.py` has its disks."""
