-- Most of these words have another stem in a later or an earlier version of Snowball.
select language, array(select ts_lexize((language || '_stem')::regdictionary, word)::text from string_to_table(words, ' ') word)
from (values
    ('danish', 'jazzende kassesucces quizze cd''er caféerne 0x0e00'),
    ('dutch', 'lichamelijke opheffende'),
    ('english', 'added internal organization university gerontologist organisms'),
    ('finnish', 'bushin budjettiriihen elysée garcía coruñassa'),
    ('french', 'françaises genoux nierait égoïste aiguë canoës azerbaïdjanaise nicolaïsme'),
    ('german', 'bekleidete fabeln lehrerinnen schlepptet'),
    ('hungarian', 'babaházakról'),
    ('italian', 'divano dall''afa abbandonarlo'),
    ('norwegian', 'målgruppers fôres ymers'),
    ('portuguese', 'bobagens químicas'),
    ('romanian', 'aberație creşte vehemenţă'),
    ('russian', 'автощётка важнейшими'),
    ('spanish', 'evaluacion evaluación'),
    ('swedish', 'avlöst grönområdet otygets'),
    ('turkish', 'ları kitapları porsche''nin')
) v (language, words);
create table documents (body text, imported tsvector, kept tsvector);
create trigger keep before insert on documents for each row execute function tsvector_update_trigger(kept, 'pg_catalog.english', body);
insert into documents select 'university ' || n, 'univers:1' from generate_series(1, 2100) n;
select count(*) from documents where imported @@ plainto_tsquery('english', 'university') and kept @@ 'univers';
select count(*) from documents where to_tsvector('english', body) @@ 'univers';
select ts_headline('english', 'It added up', 'ad'::tsquery), (select lexemes from ts_debug('english', 'added'));
