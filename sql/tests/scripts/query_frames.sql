-- Frame exclusion, RANGE offsets and WITH TIES.
create table lap (id int primary key, score int2, ratio float8, day date, clock time);
insert into lap values (1, 1, '-inf', '2020-01-01', '00:30'), (2, 1, 0, '2020-01-02', '01:00'), (3, 3, 1, '2020-01-04', '12:00'), (4, 32767, 'inf', '2020-01-04', '23:30'), (5, null, 'nan', null, null);
select id, sum(id) over (order by score groups between 1 preceding and 1 following exclude ties), sum(id) over (order by score range between 2 preceding and 40000 following exclude group) from lap order by 1;
select id, first_value(id) over w, nth_value(id, 2) over w, last_value(id) over w from lap window w as (order by id rows between 1 preceding and 1 following exclude current row) order by 1;
select id, count(*) over (order by ratio range between 'inf' preceding and 1 following), count(*) over (order by ratio desc range between current row and 'inf' following) from lap order by 1;
select id, sum(id) over (order by day range '36 hours' preceding), sum(id) over (order by clock range between '1 hour' preceding and '1 hour' following) from lap order by 1;
select id, sum(id) over (order by id range (select 1 + 1) preceding), lag(id, 1, 0.5) over (order by id) from lap order by 1;
select sum(id) over (order by id range 1 - 2 preceding) from lap;
select sum(id) over (order by id rows id preceding) from lap;
select sum(id) over (order by id::text range 1 preceding) from lap;
select score from lap order by score fetch first 1 row with ties;
select day from lap order by day offset 1 fetch first 2 rows with ties;
select score from lap order by score offset 1 fetch first 0 rows with ties;
select id, array(select id from lap order by 1 limit o.id - 1) from lap o order by 1;
