-- These views hold the year 2024 of a food delivery service. The caller defines the macro order_count().
-- All values follow from hashes of row numbers, so one version of DuckDB always makes the same data.
create macro uniform(i, salt) as (hash(xor(hash(i), hash(salt))) % 1000000007) / 1000000007;
create macro below(n, i, salt) as floor(n * uniform(i, salt))::bigint;
create macro skewed(n, i, salt) as floor(n * pow(uniform(i, salt), 3))::bigint;
create macro pick(choices, i, salt) as choices[1 + floor(len(choices) * pow(uniform(i, salt), 2))::bigint];
create macro sometimes(share, i, salt, x) as case when uniform(i, salt) < share then x end;
create macro money(cents) as (cents * 0.01)::decimal(10, 2);
create macro customer_count() as order_count() // 10;
create macro restaurant_count() as greatest(order_count() // 500, 60);

create view customers as
select i as id,
    pick(['Anna', 'José', 'Zoë', 'Łukasz', 'Tom', 'Søren', 'Ελένη', 'Олена', '美咲', 'Ayşe'], i, 'first') || ' '
        || pick(['Müller', 'Smith', 'García', 'Nowak', 'O''Brien', 'Dvořák', 'Nguyễn', '佐藤'], i, 'last') as name,
    sometimes(0.9, i, 'email', 'user' || i || pick(['@example.com', '@Example.org', '@bücher.example'], i, 'domain')) as email,
    sometimes(0.8, i, 'known', pick(['search', 'friend', 'social', 'poster'], i, 'source')) as source,
    uniform(i, 'newsletter') < 0.6 as newsletter
from range(customer_count()) t(i);

create view restaurants as
select i as id,
    pick(['Café', 'Trattoria', 'Grill', 'Ταβέρνα', '食堂', 'Phở'], i, 'name') || ' ' || i as name,
    pick(['Berlin', 'London', 'München', 'Zürich', 'Paris', 'Kraków', 'Málaga', 'Αθήνα', 'Łódź', 'Genève'], i, 'city') as city,
    case when city = 'London' then 'GBP' when city in ('Zürich', 'Genève') then 'CHF' when city in ('Kraków', 'Łódź') then 'PLN'
        else 'EUR' end as currency,
    sometimes(0.93, i, 'tagged', pick(['pizza', 'burger', 'döner', 'sushi', 'curry', 'crêpes', 'salad'], i, 'cuisine')) as cuisine
from range(restaurant_count()) t(i);

-- Guests order without a customer id.
create view orders as
select i as id,
    sometimes(0.95, i, 'guest', skewed(customer_count(), i, 'customer') * 7919 % customer_count()) as customer_id,
    skewed(restaurant_count(), i, 'restaurant') as restaurant_id,
    timestamp '2024-01-01 10:00' + to_seconds(i * 366 // order_count() * 86400 + below(25000, i, 'a') + below(25000, i, 'b')) as placed,
    case when uniform(i, 'status') < 0.92 then 'delivered' else pick(['cancelled', 'rejected'], i, 'failure') end as status,
    case when status = 'delivered' then placed + to_seconds(600 + below(1200, i, 'cook') + skewed(3600, i, 'ride')) end as delivered,
    pick(['android', 'ios', 'web', 'phone'], i, 'channel') as channel,
    money(600 + below(2000, i, 'meal') + skewed(12000, i, 'extras')) as amount,
    sometimes(0.4, i, 'tipped', money(50 + skewed(900, i, 'tip'))) as tip,
    sometimes(0.2, i, 'saved', pick(['WELCOME-10', 'welcome-10 ', 'ÉTÉ-15', ' été-15', 'Frühling-5', ''], i, 'coupon')) as coupon,
    sometimes(0.35, i, 'rated', pick([5, 4, 1, 3, 2], i, 'stars')) as stars,
    case when stars is not null and uniform(i, 'wrote') < 0.5 then
        pick(['The food was cold', 'Sehr lecker', 'Très bon', 'Zu spät geliefert', 'Очень вкусно', 'Wrong order', '美味しい'], i, 'start')
        || ', ' || pick(['friendly driver', 'never again', 'gerne wieder 👍', 'mała porcja', 'SAUCE missing'], i, 'end')
        || '! Waited ' || (10 + below(80, i, 'waited')) || ' min for dish' || skewed(5000, i, 'dish') || '.' end as review
from range(order_count()) t(i);

-- An order can have two refunds.
create view refunds as
select id as order_id, money(100 + below(200, 2 * id + part, 'refund')) as amount
from orders, range(2) t(part)
where status = 'delivered' and uniform(id, 'complaint') < 0.05 / (1 + 4 * part)
order by id, part;

create view rates as
select date '2024-01-01' + i::int as day, currency,
    (base + case when currency = 'EUR' then 0 else below(200, i, currency) * 0.0001 end)::decimal(8, 4) as euros
from range(366) t(i), (values ('EUR', 1), ('GBP', 1.17), ('CHF', 1.04), ('PLN', 0.22)) c(currency, base)
order by all;
