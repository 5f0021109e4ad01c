//! Checks the length and the items of a list in a specification.

use super::SpecError;

/// Checks that the list in `field` has at most `most` items, and that `objection` finds no fault. A
/// fault is a phrase after the item's name.
pub(super) fn check_items<'a, T: 'a>(
    field: &'static str,
    items: impl IntoIterator<Item = &'a T, IntoIter: ExactSizeIterator>,
    most: usize,
    objection: impl Fn(&T) -> Option<String>,
) -> Result<(), SpecError> {
    let items = items.into_iter();
    let actual = items.len();
    if actual > most {
        return Err(SpecError::TooMany {
            field,
            most,
            actual,
        });
    }
    let mut items = items.enumerate();
    let wrong = items.find_map(|(number, item)| Some((number, objection(item)?)));
    wrong.map_or(Ok(()), |(number, message)| {
        Err(SpecError::Item {
            field,
            number,
            message,
        })
    })
}
