"""The queries of `benchmarks.graphs`. Each module has its rules, its peers, and a function `contestants(size)`."""
