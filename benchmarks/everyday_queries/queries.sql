-- monthly_revenue
select strftime(o.placed, '%Y-%m'), r.city, count(*), sum((o.amount + coalesce(o.tip, 0)) * x.euros)
from orders o join restaurants r on r.id = o.restaurant_id join rates x on x.day = o.placed::date and x.currency = r.currency
where o.status = 'delivered'
group by all;

-- active_customers
select placed::date, channel, count(distinct customer_id) from orders where customer_id is not null group by all;

-- delivery_times
with trips as (select placed, epoch(delivered - placed) / 60 as minutes from orders where delivered is not null)
select isodow(placed) >= 6, hour(placed), avg(minutes), quantile_disc(minutes, 0.9), avg((minutes > 45)::int) from trips group by all;

-- best_restaurants
with rated as (select restaurant_id, avg(stars) as stars from orders group by all having count(stars) >= 10)
select r.city, row_number() over (partition by r.city order by s.stars desc, r.id desc) as place, r.name, s.stars
from rated s join restaurants r on r.id = s.restaurant_id
qualify place <= 3;

-- retention
with cohorts as (select customer_id, min(placed) as since from orders where customer_id is not null group by all)
select date_trunc('month', since)::date, date_diff('month', since, placed), count(distinct customer_id)
from orders join cohorts using (customer_id)
group by all;

-- refund_rates
with refunded as (select order_id, sum(amount) as amount from refunds group by all)
select coalesce(r.cuisine, 'other'), r.currency, count(*), count(f.order_id) / count(*), sum(coalesce(f.amount, 0))
from orders o join restaurants r on r.id = o.restaurant_id left join refunded f on f.order_id = o.id
where o.status = 'delivered'
group by all;

-- lapsed_customers
with history as (
    select customer_id, count(*) as n, max(placed) as latest, arg_max(restaurant_id, (placed, id)) as restaurant_id
    from orders where customer_id is not null group by all
)
select c.id, c.name, lower(c.email), date '2025-01-01' - h.latest::date as days, r.name
from history h join customers c on c.id = h.customer_id join restaurants r on r.id = h.restaurant_id
where h.n >= 3 and days > 90 and c.newsletter and c.email is not null;

-- complaint_words
with words as (select unnest(regexp_extract_all(lower(review), '[\pL\pN_]+')) as word from orders where stars <= 2)
select word, count(*) as n from words where length(word) > 3 group by all order by n desc, word desc limit 50;

-- reorder_gaps
with gaps as (
    select customer_id, placed::date - lag(placed::date) over (partition by customer_id order by placed) as days
    from orders where customer_id is not null and status = 'delivered'
)
select c.source, case when days <= 7 then 'week' when days <= 30 then 'month' else 'longer' end, count(*)
from gaps g join customers c on c.id = g.customer_id
where days is not null
group by all;

-- coupon_export
select printf('ORD-%08d', o.id), o.placed, coalesce(c.name, 'guest'), upper(split_part(trim(o.coupon), '-', 1)),
    round(o.amount * split_part(trim(o.coupon), '-', 2)::int * 0.01, 2)
from orders o left join customers c on c.id = o.customer_id
where o.coupon <> '' and o.status not in ('cancelled', 'rejected') and o.placed >= '2024-07-01';
