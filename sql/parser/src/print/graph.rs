//! Prints `GRAPH_TABLE`.

use super::{clause, list, when};
use crate::ast::{EdgeDirection, ElementPattern, GraphTable, LabelExpr, PathPattern};
use std::fmt::{Display, Formatter, Result};

impl Display for GraphTable {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let (paths, condition) = (list(&self.paths), clause(" WHERE ", self.condition.as_slice(), ""));
        write!(f, "GRAPH_TABLE ({} MATCH {paths}{condition} COLUMNS ({}))", self.graph, list(&self.columns))
    }
}

impl Display for PathPattern {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write!(f, "({})", self.first)?;
        for (edge, vertex) in &self.steps {
            let (left, right) =
                (edge.direction == EdgeDirection::Left, edge.direction == EdgeDirection::Right);
            write!(f, "{}-[{}]-{}", when(left, "<"), edge.element, when(right, ">"))?;
            edge.quantifier.iter().try_for_each(|(min, max)| write!(f, "{{{min},{max}}}"))?;
            write!(f, "({vertex})")?;
        }
        Ok(())
    }
}

impl Display for ElementPattern {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let (labels, condition) =
            (clause(" IS ", self.labels.as_slice(), ""), clause(" WHERE ", self.condition.as_slice(), ""));
        f.write_str(format!("{}{labels}{condition}", list(self.variable.as_slice())).trim_start())
    }
}

impl Display for LabelExpr {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let operand = |operand: &Self| match (self, operand) {
            (_, Self::Or(_)) | (Self::Not(_) | Self::And(_), Self::And(_)) => format!("({operand})"),
            _ => operand.to_string(),
        };
        match self {
            Self::Label(name) => name.fmt(f),
            Self::Any => f.write_str("%"),
            Self::Not(inner) => write!(f, "!{}", operand(inner)),
            Self::And(parts) => f.write_str(&parts.iter().map(operand).collect::<Vec<_>>().join(" & ")),
            Self::Or(parts) => f.write_str(&parts.iter().map(operand).collect::<Vec<_>>().join(" | ")),
        }
    }
}
