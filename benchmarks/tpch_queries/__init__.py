"""The tables and queries of `benchmarks.tpch`, which are derived from TPC-H, a benchmark of the Transaction Processing Performance Council.

The variable TPCH_FORMAT chooses the files. Money is `Decimal` in Parquet, as those files say, and `float` in the text files.
"""

import os

IS_PARQUET = os.environ.get("TPCH_FORMAT", "parquet") == "parquet"
TABLES = {
    "region": "r_regionkey: int -> r_name: str, r_comment: str",
    "nation": "n_nationkey: int -> n_name: str, n_regionkey: int, n_comment: str",
    "supplier": "s_suppkey: int -> s_name: str, s_address: str, s_nationkey: int, s_phone: str, s_acctbal: Money, s_comment: str",
    "customer": "c_custkey: int -> c_name: str, c_address: str, c_nationkey: int, c_phone: str, c_acctbal: Money, c_mktsegment:"
    " str, c_comment: str",
    "part": "p_partkey: int -> p_name: str, p_mfgr: str, p_brand: str, p_type: str, p_size: int, p_container: str, "
    "p_retailprice: Money, p_comment: str",
    "partsupp": "ps_partkey: int, ps_suppkey: int -> ps_availqty: int, ps_supplycost: Money, ps_comment: str",
    "orders": "o_orderkey: int -> o_custkey: int, o_orderstatus: str, o_totalprice: Money, o_orderdate: date, "
    "o_orderpriority: str, o_clerk: str, o_shippriority: int, o_comment: str",
    "lineitem": "l_orderkey: int, l_partkey: int, l_suppkey: int, l_linenumber: int, l_quantity: Money, l_extendedprice: Money,"
    " l_discount: Money, l_tax: Money, l_returnflag: str, l_linestatus: str, l_shipdate: date, l_commitdate: date, "
    "l_receiptdate: date, l_shipinstruct: str, l_shipmode: str, l_comment: str",
}
