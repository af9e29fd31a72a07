//! References in a text, such as `${secret.NAME}` and `${var.NAME}`. Before their `{`, `$$` stands for one `$`. All else is text,
//! also `${PORT0}` and a `$$` elsewhere.

/// A part of a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Piece<'a> {
    /// It stays.
    Text(&'a str),
    /// What is between the opening and the `}`.
    Reference(&'a str),
}

/// Splits a text at the references with this `opening`, such as `{var.`.
///
/// # Errors
/// One has no end.
pub fn pieces<'a>(mut text: &'a str, opening: &'a str) -> Result<Vec<Piece<'a>>, String> {
    let mut pieces = Vec::new();
    while let Some((before, after)) = text.split_once(opening) {
        let dollars = before.len() - before.trim_end_matches('$').len();
        pieces.push(Piece::Text(&before[..before.len() - dollars.div_ceil(2)]));
        let piece;
        (piece, text) = match after.split_once('}') {
            _ if dollars % 2 == 0 => (Piece::Text(opening), after),
            Some((inner, rest)) => (Piece::Reference(inner), rest),
            None => return Err(format!("has a ${opening} without its }}; if that is meant as text, write $${opening}")),
        };
        pieces.push(piece);
    }
    pieces.push(Piece::Text(text));
    pieces.retain(|piece| *piece != Piece::Text(""));
    Ok(pieces)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_dollar_begins_a_reference() {
        let shown = |piece| match piece {
            Piece::Text(text) => text.to_owned(),
            Piece::Reference(name) => format!("<{name}>"),
        };
        for (text, expect) in [
            ("", ""),
            ("${var.a}${var.b}é", "<a><b>é"),
            ("$$ ${PORT0} {var.a} ${var} $", "$$ ${PORT0} {var.a} ${var} $"),
            ("$${var.a} $$${var.a} $$$${var.a", "${var.a} $<a> $${var.a"),
        ] {
            assert_eq!(pieces(text, "{var.").unwrap().into_iter().map(shown).collect::<String>(), expect);
        }
        assert!(pieces("${var.a} ${var.b", "{var.").unwrap_err().contains("write $${var."));
    }
}
