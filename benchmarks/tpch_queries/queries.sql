-- The queries of `rules.py` for DuckDB, in the same order.

-- Q1
select l_returnflag, l_linestatus, sum(l_quantity), sum(l_extendedprice), sum(l_extendedprice * (1 - l_discount)), sum(l_extendedprice * (1 - l_discount) * (1 + l_tax)), avg(l_quantity), avg(l_extendedprice), avg(l_discount), count(*)
from lineitem
where l_shipdate <= '1998-09-02'
group by all;

-- Q2
with offer as (from part
join partsupp on ps_partkey = p_partkey
join supplier on s_suppkey = ps_suppkey
join nation on n_nationkey = s_nationkey
join region on r_regionkey = n_regionkey
where p_size = 15 and p_type like '%BRASS' and r_name = 'EUROPE') select n_name, s_name, p_partkey, s_acctbal, p_mfgr
from offer o
where ps_supplycost = (select min(ps_supplycost)
from offer x
where x.p_partkey = o.p_partkey)
order by 4 desc, 1, 2, 3 limit 100;

-- Q3
select o_orderdate, l_orderkey, o_shippriority, sum(l_extendedprice * (1 - l_discount))
from customer
join orders on o_custkey = c_custkey
join lineitem on l_orderkey = o_orderkey
where c_mktsegment = 'BUILDING' and o_orderdate < '1995-03-15' and l_shipdate > '1995-03-15'
group by all
order by 4 desc, 1, 2 limit 10;

-- Q4
select o_orderpriority, count(*)
from orders
where o_orderdate >= '1993-07-01' and o_orderdate < '1993-10-01'
and exists (from lineitem
where l_orderkey = o_orderkey and l_commitdate < l_receiptdate)
group by all;

-- Q5
select n_name, sum(l_extendedprice * (1 - l_discount))
from customer
join orders on o_custkey = c_custkey
join lineitem on l_orderkey = o_orderkey
join supplier on s_suppkey = l_suppkey and s_nationkey = c_nationkey
join nation on n_nationkey = s_nationkey
join region on r_regionkey = n_regionkey
where r_name = 'ASIA' and year(o_orderdate) = 1994
group by all;

-- Q6
select sum(l_extendedprice * l_discount)
from lineitem
where year(l_shipdate) = 1994 and l_discount between 0.05 and 0.07 and l_quantity < 24;

-- Q7
select a.n_name, b.n_name, year(l_shipdate), sum(l_extendedprice * (1 - l_discount))
from lineitem
join supplier on s_suppkey = l_suppkey
join orders on o_orderkey = l_orderkey
join customer on c_custkey = o_custkey
join nation a on a.n_nationkey = s_nationkey
join nation b on b.n_nationkey = c_nationkey
where l_shipdate between '1995-01-01' and '1996-12-31' and (a.n_name = 'FRANCE' and b.n_name = 'GERMANY'
or a.n_name = 'GERMANY' and b.n_name = 'FRANCE')
group by all;

-- Q8
select year(o_orderdate), sum(if(b.n_name = 'BRAZIL', l_extendedprice * (1 - l_discount), 0)) / sum(l_extendedprice * (1 - l_discount))
from part
join lineitem on l_partkey = p_partkey
join orders on o_orderkey = l_orderkey
join customer on c_custkey = o_custkey
join nation a on a.n_nationkey = c_nationkey
join region on r_regionkey = a.n_regionkey
join supplier on s_suppkey = l_suppkey
join nation b on b.n_nationkey = s_nationkey
where p_type = 'ECONOMY ANODIZED STEEL' and year(o_orderdate) in (1995, 1996) and r_name = 'AMERICA'
group by all;

-- Q9
select n_name, year(o_orderdate), sum(l_extendedprice * (1 - l_discount) - ps_supplycost * l_quantity)
from part
join lineitem on l_partkey = p_partkey
join supplier on s_suppkey = l_suppkey
join partsupp on ps_partkey = l_partkey and ps_suppkey = l_suppkey
join orders on o_orderkey = l_orderkey
join nation on n_nationkey = s_nationkey
where p_name like '%green%'
group by all;

-- Q10
select c_custkey, c_name, n_name, sum(l_extendedprice * (1 - l_discount))
from customer
join orders on o_custkey = c_custkey
join lineitem on l_orderkey = o_orderkey
join nation on n_nationkey = c_nationkey
where o_orderdate >= '1993-10-01' and o_orderdate < '1994-01-01' and l_returnflag = 'R'
group by c_custkey, c_name, c_acctbal, c_phone, n_name, c_address, c_comment
order by 4 desc, 1 limit 20;

-- Q11
with stock as (select ps_partkey, sum(ps_supplycost * ps_availqty) worth
from partsupp
join supplier on s_suppkey = ps_suppkey
join nation on n_nationkey = s_nationkey
where n_name = 'GERMANY'
group by all)
from stock
where worth > (select sum(worth) * 0.0001
from stock);

-- Q12
select l_shipmode, count_if(o_orderpriority in ('1-URGENT', '2-HIGH')), count_if(o_orderpriority not in ('1-URGENT', '2-HIGH'))
from orders
join lineitem on l_orderkey = o_orderkey
where l_shipmode in ('MAIL', 'SHIP') and l_shipdate < l_commitdate and l_commitdate < l_receiptdate and year(l_receiptdate) = 1994
group by all;

-- Q13
select n, count(*)
from (select c_custkey, count(o_orderkey) n
from customer left
join orders on o_custkey = c_custkey and o_comment not like '%special%requests%'
group by all)
group by all;

-- Q14
select 100 * sum(if(p_type like 'PROMO%', l_extendedprice * (1 - l_discount), 0)) / sum(l_extendedprice * (1 - l_discount))
from lineitem
join part on p_partkey = l_partkey
where l_shipdate >= '1995-09-01' and l_shipdate < '1995-10-01';

-- Q15
with revenue as materialized (select l_suppkey, sum(l_extendedprice * (1 - l_discount)) total
from lineitem
where l_shipdate >= '1996-01-01' and l_shipdate < '1996-04-01'
group by all) select s_suppkey, s_name, s_address, s_phone, total
from revenue
join supplier on s_suppkey = l_suppkey
where total = (select max(total)
from revenue);

-- Q16
select p_brand, p_type, p_size, count(distinct ps_suppkey)
from partsupp
join part on p_partkey = ps_partkey
where p_brand <> 'Brand#45' and p_type not like 'MEDIUM POLISHED%' and p_size in (49, 14, 23, 45, 19, 3, 36, 9) and ps_suppkey not in (select s_suppkey
from supplier
where s_comment like '%Customer%Complaints%')
group by all;

-- Q17
select sum(l_extendedprice) / 7
from lineitem
join part on p_partkey = l_partkey
where p_brand = 'Brand#23' and p_container = 'MED BOX' and l_quantity < (select 0.2 * avg(l_quantity)
from lineitem
where l_partkey = p_partkey);

-- Q18
select o_orderdate, c_name, o_orderkey, o_totalprice, quantity
from (select l_orderkey, sum(l_quantity) quantity
from lineitem
group by all)
join orders on o_orderkey = l_orderkey
join customer on c_custkey = o_custkey
where quantity > 300
order by 4 desc, 1 limit 100;

-- Q19
select sum(l_extendedprice * (1 - l_discount))
from lineitem
join part on p_partkey = l_partkey
where l_shipmode in ('AIR', 'AIR REG') and l_shipinstruct = 'DELIVER IN PERSON' and ( p_brand = 'Brand#12' and p_container in ('SM CASE', 'SM BOX', 'SM PACK', 'SM PKG') and l_quantity between 1 and 11 and p_size between 1 and 5
or p_brand = 'Brand#23' and p_container in ('MED BAG', 'MED BOX', 'MED PKG', 'MED PACK') and l_quantity between 10 and 20 and p_size between 1 and 10
or p_brand = 'Brand#34' and p_container in ('LG CASE', 'LG BOX', 'LG PACK', 'LG PKG') and l_quantity between 20 and 30 and p_size between 1 and 15);

-- Q20
select s_name, s_address
from supplier
join nation on n_nationkey = s_nationkey
where n_name = 'CANADA' and s_suppkey in (select ps_suppkey
from partsupp
join part on p_partkey = ps_partkey
where p_name like 'forest%' and ps_availqty > (select 0.5 * sum(l_quantity)
from lineitem
where l_partkey = ps_partkey and l_suppkey = ps_suppkey and year(l_shipdate) = 1994));

-- Q21
select s_name, count(*)
from supplier
join lineitem l on l_suppkey = s_suppkey
join orders on o_orderkey = l_orderkey
join nation on n_nationkey = s_nationkey
where o_orderstatus = 'F' and l_receiptdate > l_commitdate and n_name = 'SAUDI ARABIA'
and exists (from lineitem x
where x.l_orderkey = l.l_orderkey and x.l_suppkey <> l.l_suppkey)
and not exists (from lineitem x
where x.l_orderkey = l.l_orderkey and x.l_suppkey <> l.l_suppkey and x.l_receiptdate > x.l_commitdate)
group by all
order by 2 desc, 1 limit 100;

-- Q22
select left(c_phone, 2), count(*), sum(c_acctbal)
from customer
where left(c_phone, 2) in ('13', '31', '23', '29', '30', '18', '17') and c_acctbal > (select avg(c_acctbal)
from customer
where c_acctbal > 0 and left(c_phone, 2) in ('13', '31', '23', '29', '30', '18', '17'))
and not exists (from orders
where o_custkey = c_custkey)
group by all;
