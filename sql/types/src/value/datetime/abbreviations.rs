//! The abbreviations of time zones that PostgreSQL accepts by default.

use super::tokens::Invalid;
use crate::error::Result;
use crate::value::zone::{Zone, at};

/// Minutes east of Greenwich, the abbreviations of standard times, and those of daylight saving times.
const FIXED: &[(i32, &str, &str)] = &[
    (0, "z utc gmt ut uct wet zulu", "azost egst"),
    (-600, "hst taht", ""),
    (-570, "mart", ""),
    (-540, "akst gamt", ""),
    (-480, "pst", "akdt"),
    (-420, "mst", "pdt"),
    (-360, "cst galt", "mdt"),
    (-300, "act cot est pet", "cdt"),
    (-240, "amt ast bot", "edt"),
    (-210, "nft nst", ""),
    (-180, "bra brt gft pmst uyt wgt", "adt clst pyst"),
    (-150, "", "ndt"),
    (-120, "fnt", "brst pmdt uyst wgst"),
    (-60, "azot egt", "fnst"),
    (60, "cet met mez wat", "bst wetdst"),
    (120, "eet ist sast", "bdst cest cetdst mest mesz metdst"),
    (180, "eat fet", "eest eetdst idt"),
    (210, "irt", ""),
    (240, "mut ret sct", "msd"),
    (270, "aft", ""),
    (300, "mvt pkt tft tjt uzt", "must"),
    (345, "npt", ""),
    (360, "almt bdt btt xjt", "kgst pkst uzst yekst"),
    (390, "mmt", ""),
    (420, "cxt ict wast", "almst"),
    (480, "awst bnt bort cct hkt myt pht", "wadt"),
    (525, "acwst", ""),
    (540, "jayt jst kst pwt", "awsst ulast wdt"),
    (570, "acst cast", ""),
    (600, "aest chut ddut ligt mpt pgt trut yapt", "kdt"),
    (630, "lhst", "acdt acsst cadt sadt"),
    (660, "pont vut", "aedt aesst"),
    (720, "fjt gilt mht nzst nzt tvt wakt wft", ""),
    (765, "chast", ""),
    (780, "tot", "fjst nzdt"),
    (825, "", "chadt"),
];

/// Abbreviations whose offset has changed, and the zone that has their history.
const HISTORICAL: &[(&str, &str)] = &[
    ("amst", "Asia/Yerevan"),
    ("anast anat", "Asia/Anadyr"),
    ("arst art", "America/Argentina/Buenos_Aires"),
    ("azst azt", "Asia/Baku"),
    ("ckt", "Pacific/Rarotonga"),
    ("clt", "America/Santiago"),
    ("davt", "Antarctica/Davis"),
    ("easst east", "Pacific/Easter"),
    ("fkst fkt", "Atlantic/Stanley"),
    ("gest get", "Asia/Tbilisi"),
    ("gyt", "America/Guyana"),
    ("iot", "Indian/Chagos"),
    ("irkst irkt", "Asia/Irkutsk"),
    ("kgt", "Asia/Bishkek"),
    ("kost", "Pacific/Kosrae"),
    ("krast krat", "Asia/Krasnoyarsk"),
    ("lhdt", "Australia/Lord_Howe"),
    ("lint", "Pacific/Kiritimati"),
    ("lkt", "Asia/Colombo"),
    ("magst magt", "Asia/Magadan"),
    ("mawt", "Antarctica/Mawson"),
    ("msk", "Europe/Moscow"),
    ("novst novt", "Asia/Novosibirsk"),
    ("nut", "Pacific/Niue"),
    ("omsst omst", "Asia/Omsk"),
    ("petst pett", "Asia/Kamchatka"),
    ("pyt", "America/Asuncion"),
    ("sgt", "Asia/Singapore"),
    ("tkt", "Pacific/Fakaofo"),
    ("tmt", "Asia/Ashgabat"),
    ("ulat", "Asia/Ulaanbaatar"),
    ("vet", "America/Caracas"),
    ("vlast vlat", "Asia/Vladivostok"),
    ("volt", "Europe/Volgograd"),
    ("yakst yakt", "Asia/Yakutsk"),
    ("yekt", "Asia/Yekaterinburg"),
];

/// The transitions of a zone, in each direction, that are searched for an abbreviation.
const TRANSITIONS_MAX: usize = 32;

/// The meaning of a zone's name or abbreviation.
#[derive(Debug)]
pub enum ZoneName {
    Zone(Zone),
    /// The offset that the abbreviation last had in this zone. If the zone does not use it, the zone's own offset.
    Historical(&'static str, Zone),
}

impl ZoneName {
    /// Returns the zone that the name stands for at a moment.
    pub fn at(&self, utc: i64) -> Zone {
        match self {
            Self::Historical(name, zone @ Zone::Named(_, rules)) => {
                let now = at(utc.saturating_add(1_000_000));
                let mut near = rules
                    .preceding(now)
                    .take(TRANSITIONS_MAX)
                    .chain(rules.following(at(utc)).take(TRANSITIONS_MAX));
                let found = near.find(|transition| transition.abbreviation().eq_ignore_ascii_case(name));
                found.map_or_else(|| zone.clone(), |transition| Zone::Fixed(transition.offset().seconds()))
            }
            Self::Zone(zone) | Self::Historical(_, zone) => zone.clone(),
        }
    }

    pub fn to_utc(&self, local: i64) -> i64 {
        match self {
            Self::Zone(zone) => zone.to_utc(local),
            Self::Historical(_, zone) => self.at(zone.to_utc(local)).to_utc(local),
        }
    }
}

pub(super) fn abbreviation(name: &str) -> Option<ZoneName> {
    let find = |names: &'static str| names.split_whitespace().find(|known| known.eq_ignore_ascii_case(name));
    match FIXED.iter().find(|(_, standard, saving)| find(standard).or_else(|| find(saving)).is_some()) {
        Some((minutes, ..)) => Some(ZoneName::Zone(Zone::Fixed(minutes * 60))),
        None => HISTORICAL
            .iter()
            .find_map(|(names, zone)| Some(ZoneName::Historical(find(names)?, Zone::named(zone)?))),
    }
}

/// Resolves the argument of `AT TIME ZONE`. An abbreviation wins over a zone with the same name.
pub fn zone_named(name: &str) -> Result<ZoneName> {
    abbreviation(name)
        .or_else(|| Zone::named(name).map(ZoneName::Zone))
        .ok_or_else(|| Invalid::Zone(name.to_owned()).error("", name))
}

/// Returns each abbreviation, its seconds east of Greenwich at a moment, and whether it is a daylight saving time.
pub fn all_abbreviations(utc: i64) -> impl Iterator<Item = (String, i32, bool)> {
    let fixed = FIXED.iter().flat_map(|&(_, standard, saving)| [(standard, false), (saving, true)]);
    fixed.chain(HISTORICAL.iter().map(|&(names, _)| (names, false))).flat_map(move |(names, is_saving)| {
        names.split_whitespace().filter_map(move |name| {
            Some((name.to_uppercase(), abbreviation(name)?.at(utc).ahead(utc), is_saving))
        })
    })
}
