SELECT timestamptz '2024-01-01 12:00 GMT+2', timestamptz '2024-01-01 12:00 UTC-3:30', timestamptz '2024-01-01 12:00 +2', timestamptz '2024-01-01 12:00 Etc/GMT+2';
SELECT z, ('2024-07-01 12:00 ' || z)::timestamptz, timestamptz '2024-07-01 12:00+00' AT TIME ZONE z
FROM unnest('{HST,AKST,AKDT,PST,PDT,MST,MDT,CST,CDT,EST,EDT,WET,CET,MET,BST,CEST,MEST,EET,EEST,JST,KST,AEST,AEDT,NZST,NZDT,GMT+2,EST5EDT}'::text[]) z;
SELECT date_bin('1 hour', timestamp '2024-01-01 10:30', timestamp '2024-01-01'), date_bin('7 min', timestamp '2023-12-31 23:59', '2024-01-01'), date_bin('1 day', date '2024-01-05', date '2024-01-01');
SELECT date_bin('1 day', timestamp 'infinity', timestamp '2024-01-01');
SELECT date_bin('1 month', timestamp '2024-01-01', timestamp '2024-01-01');
SELECT date_bin('0', timestamp '2024-01-01', timestamp '2024-01-01');
SELECT date_bin('2000000000 days', timestamp '2024-01-01', timestamp '2024-01-01');
SELECT date_bin('1 day', timestamp '294276-01-01', timestamp '4000-01-01 BC');
SELECT make_date(-5, 1, 1), make_timestamp(-5, 2, 29, 0, 0, 0);
SELECT make_date(0, 1, 1);
SELECT i, i * 0.3, i / 7, i * -8.2 FROM unnest('{4 mons,41 mon 12 days 360:00,-41 mon -12 days +360:00,9 mon -27 days 12:34:56,1 day,999 mon 999 days}'::interval[]) i;
SELECT interval '1.26' second(1), interval '2' hour;
SELECT to_char(timestamp 'infinity', 'YYYY'), to_char(timestamp '2024-01-01', ''), to_char(timestamp '2024-01-01', '[TZ] OF'), to_char(timestamptz '2024-01-01', 'TZ');
SELECT to_char(at, 'yyyy-mm-dd hh24:mi:ss.ms FF2 ff5 SSSSS a.m. PM BC b.c. Y,YYY YY IYYY IY I IDDD ID IW W ww CC RM FMrm Q J DDth FMDDTH mon Dy day"x"T')
FROM unnest('{2024-12-30 13:04:05.678912,2001-03-01 00:00,0044-03-12 12:00 BC,2000-02-22}'::timestamp[]) at;
SET timezone = 'Europe/Berlin';
SELECT to_char(timestamptz '2024-07-01 12:00', 'HH24:MI TZ tz OF TZH:TZM'), to_char(timestamptz '2024-01-01 12:00', 'TZ');
-- The hour that comes twice.
SELECT at, date_trunc('hour', at), date_trunc('minute', at), date_trunc('second', at), date_trunc('day', at), at + interval '10 min', at - interval '1 hour', at + interval '1 day'
FROM generate_series(timestamptz '2021-10-30 23:30:30+00', '2021-10-31 02:30:30+00', '1 hour') at;
SELECT date_trunc('hour', timestamptz '2021-11-07 05:30+00', 'America/New_York'), date_trunc('hour', timestamptz 'infinity');
SET timezone = 'America/St_Johns';
SELECT to_char(timestamptz '2024-07-01 12:00', 'TZ OF FMOF TZH:TZM');
