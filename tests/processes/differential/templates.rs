//! Expands statement templates with a seeded random generator.
//!
//! `{a|b|c}` becomes one of its alternatives, and braces nest. Without `|`, braces hold one of the names in [`Generator::named`].

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// Every multiple of this is missing from the initial keys. So a range that starts at one can be shifted down.
const GAP: i64 = 25;

/// Names for the characters that templates reserve, each with a placeholder that stands for it until all braces are expanded.
const ESCAPES: [(&str, &str, &str); 3] = [("cat", "\0", "||"), ("open", "\x01", "{"), ("close", "\x02", "}")];

pub(super) struct Generator {
    random: StdRng,
    /// The initial keys go up to this.
    size: i64,
}

impl Generator {
    pub(super) fn new(seed: u64, size: i64) -> Self {
        Self { random: StdRng::seed_from_u64(seed), size }
    }

    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.random.random_range(0..limit)
    }

    pub(super) fn expand(&mut self, template: &str) -> String {
        let mut text = template.to_owned();
        while let Some(end) = text.find('}') {
            let start = text[..end].rfind('{').expect("braces are balanced");
            let choices: Vec<&str> = text[start + 1..end].split('|').collect();
            let chosen = match choices[..] {
                [name] => self.named(name),
                _ => choices[self.below(choices.len())].to_owned(),
            };
            text.replace_range(start..=end, &chosen);
        }
        ESCAPES.iter().fold(text, |text, (_, placeholder, literal)| text.replace(placeholder, literal))
    }

    fn named(&mut self, name: &str) -> String {
        match name {
            "size" => self.size.to_string(),
            "gap" => GAP.to_string(),
            "digit" => self.below(10).to_string(),
            "key" => self.random.random_range(0..=self.size).to_string(),
            "range" | "series" => {
                let (first, last) = self.range();
                if name == "range" {
                    format!("BETWEEN {first} AND {last}")
                } else {
                    format!("generate_series({first}, {last})")
                }
            }
            "table" => "{parent|child|item}".to_owned(),
            "role" => "{|SET LOCAL ROLE tenant;|RESET ROLE;}".to_owned(),
            "word" => "{dog|dogs|fox|red|running|the}".to_owned(),
            "tags" => "{ARRAY[{digit}]|ARRAY[{digit}, {key}]|ARRAY[{digit}, NULL]|ARRAY[]|NULL}::int[]".to_owned(),
            "document" => "jsonb_build_object({'a', {digit}|'a', {digit}.0|'b', {tags}|'{word}', NULL|})".to_owned(),
            "search" => "{k {range}|tags {@>|&&|<@|=} {tags}|body @> {document}|body ? '{word}'|body @@ '$.a == {digit}'|\
                         words @@ to_tsquery('english', '{|!}{word} {|& {word}|<-> {word}|& ru:*}')|title {LIKE|ILIKE} '%{word}%'}"
                .to_owned(),
            "shape" => "{ST_Point({digit}, {digit})|ST_Point(-{key}, {digit})|ST_MakeEnvelope({digit}, -1, 10 + {key}, {digit})|'POINT EMPTY'|NULL}::geometry".to_owned(),
            "near" => "{at {&&|@|~} {shape}|ST_{Intersects|Within|Covers|Touches}(at, {shape})|ST_DWithin({shape}, at, {digit}.5)}".to_owned(),
            "when" => "{time {<|>=|=} hour({key})|time < '2020-01-1{digit}'|k = {0|1}|v = {digit}|k = 2 AND time > '2020-01-03'}".to_owned(),
            other => ESCAPES.iter().find(|escape| escape.0 == other).unwrap_or_else(|| panic!("no template is called {other}")).1.to_owned(),
        }
    }

    /// Ranges of every magnitude. Many start at the first key or at a gap.
    fn range(&mut self) -> (i64, i64) {
        let first = match self.below(4) {
            0 => 0,
            1 => self.random.random_range(0..=self.size),
            _ => self.random.random_range(0..=self.size / GAP) * GAP,
        };
        let longest = [3, GAP, 4 * GAP, self.size][self.below(4)];
        (first, first + self.random.random_range(0..=longest))
    }
}
