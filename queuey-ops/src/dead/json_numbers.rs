//! Finds numbers in JSON that other programs change. Most programs store a number as a double, which has 53
//! bits.

use queuey_core::raw_json::tokens;
use serde_json::Value;

/// Integers up to this one are exact as doubles.
const MAX_EXACT_INTEGER: u64 = 1 << 53;

/// Returns `true` if a program that stores numbers as doubles would write every number of a JSON text
/// unchanged.
pub(crate) fn numbers_round_trip_as_doubles(json: &str) -> bool {
    tokens(json)
        .filter(|token| token.starts_with(|first| matches!(first, '-' | '0'..='9')))
        .all(round_trips_as_double)
}

fn round_trips_as_double(number: &str) -> bool {
    if let Ok(number) = number.parse::<i64>() {
        return number.unsigned_abs() <= MAX_EXACT_INTEGER;
    }
    let double = number.parse::<f64>().ok().filter(|double| double.is_finite());
    double.and_then(|double| serde_json::to_string(&double).ok()).is_some_and(|written| written == number)
}

/// Returns `true` if two JSON values are equal after their numbers are converted to doubles.
pub(crate) fn equal_as_doubles(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Number(one), Value::Number(other)) => one.as_f64() == other.as_f64(),
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| equal_as_doubles(one, other))
        }
        (Value::Object(one), Value::Object(other)) => {
            let is_in_other =
                |(key, value)| other.get(key).is_some_and(|other| equal_as_doubles(value, other));
            one.len() == other.len() && one.iter().all(is_in_other)
        }
        _ => one == other,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_number_that_a_double_changes_is_found() {
        for kept in [r#"{"a":[9007199254740992,-1,0.1,1.5e-7],"b":"9007199254740993 \" 1.10"}"#, "3.0", "{}"]
        {
            assert!(numbers_round_trip_as_doubles(kept), "{kept}");
        }
        for changed in
            [r#"{"id":9007199254740993}"#, "[-9007199254740993]", "18446744073709551615", "1.10", "1e999"]
        {
            assert!(!numbers_round_trip_as_doubles(changed), "{changed}");
        }
    }

    #[test]
    fn values_that_differ_by_rounding_are_alike_and_others_are_not() {
        let one = json!({ "n": [9_007_199_254_740_995_u64], "t": "x", "z": null });
        assert!(equal_as_doubles(&one, &json!({ "z": null, "t": "x", "n": [9_007_199_254_740_996_u64] })));
        for other in [
            json!({ "n": [9_007_199_254_740_999_u64], "t": "x", "z": null }),
            json!({ "n": [9_007_199_254_740_995_u64], "t": "y", "z": null }),
            json!({ "n": [9_007_199_254_740_995_u64], "t": "x" }),
            json!({ "n": [], "t": "x", "z": null }),
        ] {
            assert!(!equal_as_doubles(&one, &other), "{other}");
        }
    }
}
