-- An infinite timestamp has no time of day.
select 'infinity'::timestamp::time, '-infinity'::timestamptz::time, 'infinity'::timestamptz::timetz, array['infinity'::timestamp]::time[];
create table events (id int, at timestamp, zoned timestamptz, span interval, note text, clock time);
insert into events values (1, '2024-03-05 10:00', '2024-03-05 10:00+00', '1 day'), (2, 'infinity', '-infinity', null);
update events set clock = at;
select id, clock, zoned::time is null from events order by id;
-- Every conversion to text follows the styles.
create view texts as select zoned::text as written, 'at ' || at as joined from events where id = 1;
create function assigned(at timestamptz) returns text language plpgsql as $$ declare t text := at; begin return t; end $$;
set datestyle = 'German';
set intervalstyle = 'iso_8601';
select '2024-03-05 10:00+00'::timestamptz::text, timestamptz '2024-03-05 10:00+00'::varchar(10), text(date '2024-03-05');
select zoned::text, at::varchar, 'at ' || zoned, span || '', concat(zoned, at, span), concat_ws('/', at::date, null, 1) from events where id = 1;
select format('%s %L', zoned, at), quote_literal(zoned), quote_nullable(span), assigned(zoned) from events where id = 1;
select array[zoned, null]::text[], array_to_string(array[at, null], ',', '-'), row(zoned, at)::text, tstzrange(zoned, null)::text from events where id = 1;
select (select array_agg(at) from events)::text[], concat(variadic array[at, at]) from events where id = 1;
table texts;
update events set note = zoned returning note;
