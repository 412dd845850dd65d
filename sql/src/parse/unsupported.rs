//! Forms that PostgreSQL has and the parser has not. They are refused by name, and not as syntax errors.

use sqlparser::tokenizer::{Token, TokenWithSpan};

/// `…` stands for any tokens.
const FORMS: &[&str] = &[
    "ALTER … SET SCHEMA",
    "ALTER … SET TABLESPACE",
    "ALTER DATABASE",
    "ALTER DEFAULT PRIVILEGES",
    "ALTER SYSTEM",
    "ALTER TABLE … ALTER CONSTRAINT",
    "ALTER TABLE … DROP EXPRESSION",
    "ALTER TABLE … DROP IDENTITY",
    "ALTER TABLE … RESTART",
    "ALTER TABLE … SET GENERATED",
    "ALTER TABLE … SET STATISTICS",
    "ALTER TABLE … SET STORAGE",
    "ALTER VIEW",
    "CHECKPOINT",
    "CLUSTER",
    "COMMIT PREPARED",
    "CREATE … LIKE … INCLUDING",
    "CREATE … NULLS NOT DISTINCT",
    "CREATE PUBLICATION",
    "CREATE RULE",
    "CREATE STATISTICS",
    "DELETE … WHERE CURRENT OF",
    "DO",
    "INSERT … OVERRIDING",
    "PREPARE TRANSACTION",
    "REINDEX",
    "ROLLBACK PREPARED",
    "UPDATE … SET … [ … ] =",
    "UPDATE … WHERE CURRENT OF",
];

/// The form of a statement that could not be read, if it is one of these.
pub(super) fn form_of(statement: &[TokenWithSpan]) -> Option<&'static str> {
    let tokens = statement.iter().filter(|token| !matches!(token.token, Token::Whitespace(_)));
    let words: Vec<String> = tokens.map(|token| token.token.to_string().to_uppercase()).collect();
    let has = |form: &&str| {
        let mut parts = form.split(" … ").map(|part| part.split(' ').collect::<Vec<_>>());
        let end = parts.try_fold(0, |from, part| {
            let place = words[from..].windows(part.len()).position(|found| *found == *part)?;
            (from > 0 || place == 0).then_some(from + place + part.len())
        });
        end.is_some()
    };
    FORMS.iter().copied().find(has)
}
