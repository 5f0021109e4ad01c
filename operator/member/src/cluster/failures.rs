//! Logs a failure once, however often the operation is retried.

/// Tells the first failure from those that follow it without a success between.
#[derive(Debug, Default)]
pub struct Failures {
    goes_on: bool,
}

impl Failures {
    /// The error of this result, if the one before was a success.
    pub fn first<'a, T, E>(&mut self, result: &'a Result<T, E>) -> Option<&'a E> {
        let went_on = std::mem::replace(&mut self.goes_on, result.is_err());
        result.as_ref().err().filter(|_| !went_on)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_failure_after_a_success_is_a_first_one() {
        let mut failures = Failures::default();
        let results = [Err(1), Err(2), Ok(()), Err(3), Err(4)];
        let first = results.iter().filter_map(|it| failures.first(it));
        assert_eq!(first.collect::<Vec<_>>(), [&1, &3]);
    }
}
