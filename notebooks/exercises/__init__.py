"""The checks of the exercises, in one module for each notebook. They contain no solutions."""
