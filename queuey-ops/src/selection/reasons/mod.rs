//! Groups the texts of errors by their cause. A replay takes a whole group, so a doubtful part stays, and splits it. No I/O.

/// Number of words at each end of a reason that its group covers. A chain of errors has its cause at the end.
const WORDS_AT_END: usize = 40;

/// Length above which a word counts as an id.
const MAX_WORD_BYTES: usize = 60;

/// Length of one end of a group from which its words are no longer split at punctuation.
const MAX_SPLIT_BYTES: usize = 600;

/// Placeholder of [`reason_group`]. It differs from the `…` of [`reason_pattern`], which also covers codes.
pub(super) const VARYING: &str = "⋯";

/// Characters that separate the parts of a word. Ids, paths and mail addresses contain none of them.
const PUNCTUATION: [char; 16] =
    ['{', '}', '[', ']', '(', ')', '<', '>', '"', '\'', '`', '\\', ',', ';', ':', '='];

/// Words before a code. All labels are in lower case, and without `_` and `-`.
const CODE_LABELS: &str = "code errcode errno errorcode http httpstatus sqlstate status statuscode";

/// Words before a name in a schema, which may have digits. The digits of a table are often the id of a tenant or a partition.
const NAME_LABELS: &str = "column constraint field variant";

/// Words before a number from 400 to 599 that make it the status of HTTP or SMTP.
const STATUS_LABELS: &str = "answered api err error failed failure ftp gateway got http/1.1 http/2 https received refused \
    rejected replied reply responded response returned said server smtp upstream with";

/// Words before a colon and such a number that make it an id or a count.
const NUMBER_LABELS: &str = "account amount batch count customer file image invoice item job length line message number offset \
    order page port product record row size tenant total user";

/// Words after a number that make it a measure.
const UNITS: &str = "b bytes items kb mb milliseconds ms records rows s seconds";

/// First words of the phrases that follow an HTTP status, as in `502 Bad Gateway`.
const STATUS_PHRASES: &str =
    "Bad Conflict Forbidden Gateway Gone Internal Not Payment Request Service Too Unauthorized Unprocessable";

/// The neighbours of one part of a word.
#[derive(Clone, Copy, Default)]
struct Context<'a> {
    /// The part before it.
    label: &'a str,
    /// True at the start of the reason, and after a word that ends with a colon.
    begins_clause: bool,
    next_word: &'a str,
}

/// Returns both ends of a reason, with `⋯` for ids, mail addresses and numbers. It keeps error codes, statuses, the names of errors
/// and fields, and the text around an id in compact JSON. Given the result, [`Filter::reason_like`](crate::Filter::reason_like)
/// matches the reasons with the same result.
///
/// ```
/// assert_eq!(queuey_ops::reason_group("status 503 for order 17"), "status 503 for order ⋯");
/// ```
pub fn reason_group(reason: &str) -> String {
    let mut words = reason.split_whitespace();
    let mut head = Vec::from_iter(words.by_ref().take(WORDS_AT_END));
    let mut tail = Vec::from_iter(words.by_ref().rev().take(WORDS_AT_END));
    tail.reverse();
    if words.next().is_some() {
        return format!("{} {VARYING} {}", group_of(&head), group_of(&tail));
    }
    head.append(&mut tail);
    if head.is_empty() { VARYING.to_owned() } else { group_of(&head) }
}

/// Returns the first 40 words of a reason, with `…` for each word that is very long or has a digit or `@`.
/// An empty reason becomes `…`.
pub(super) fn reason_pattern(reason: &str) -> String {
    let words = reason.split_whitespace().take(WORDS_AT_END);
    let words = Vec::from_iter(words.map(|word| if varies(word) { "…" } else { word }));
    if words.is_empty() { "…".to_owned() } else { words.join(" ") }
}

/// Returns `true` for a result of [`reason_pattern`] that has a placeholder.
pub(super) fn is_pattern(example: &str) -> bool {
    let words = || example.split_whitespace();
    words().any(|word| word == "…") && !words().any(varies)
}

fn group_of(words: &[&str]) -> String {
    let mut group = String::new();
    let mut context = Context { begins_clause: true, ..Context::default() };
    let mut budget = MAX_SPLIT_BYTES;
    for (index, word) in words.iter().enumerate() {
        if index == WORDS_AT_END {
            budget = group.len() + MAX_SPLIT_BYTES;
        }
        context.next_word = words.get(index + 1).copied().unwrap_or_default();
        if varies(word) {
            push_parts(&mut group, budget, &mut context, word);
        } else {
            group.push_str(if *word == "…" { VARYING } else { word });
            context.label = word.rsplit(PUNCTUATION).find(|part| !part.is_empty()).unwrap_or(context.label);
        }
        context.begins_clause = word.ends_with(':') && !word.ends_with("\":");
        group.extend((index + 1 < words.len()).then_some(' '));
    }
    group
}

/// Appends `word` without its varying parts, until the group is longer than `budget`.
fn push_parts<'a>(group: &mut String, budget: usize, context: &mut Context<'a>, word: &'a str) {
    for piece in word.split_inclusive(PUNCTUATION) {
        if group.len() > budget {
            group.push_str(VARYING);
            context.label = "";
            return;
        }
        let part = piece.trim_end_matches(PUNCTUATION);
        if !varies(part) || context.names_cause(part.trim_end_matches('.')) {
            group.push_str(part);
        } else {
            push_dotted(group, part);
        }
        group.push_str(&piece[part.len()..]);
        if !part.is_empty() {
            context.label = part;
            context.begins_clause = false;
        }
    }
}

/// Appends the placeholder, and the name at the end of a dotted part such as `ses_v2.Throttling`. Hosts and files end in lower case.
fn push_dotted(group: &mut String, part: &str) {
    group.push_str(VARYING);
    let is_name = |name: &str| {
        let mut letters = name.chars();
        letters.next().is_some_and(char::is_uppercase)
            && letters.next().is_some_and(char::is_lowercase)
            && letters.all(|letter| letter.is_alphabetic() || letter == '_')
    };
    if let Some((_, name)) = part.trim_end_matches('.').rsplit_once('.')
        && !part.contains(['@', '/'])
        && is_name(name)
        && !varies(name)
    {
        group.extend([".", name]);
    }
}

fn varies(text: &str) -> bool {
    text.len() > MAX_WORD_BYTES || text.bytes().any(|byte| byte.is_ascii_digit() || byte == b'@')
}

impl Context<'_> {
    /// Returns `true` if the neighbours mark `part` as an error code, a status or a name.
    fn names_cause(&self, part: &str) -> bool {
        if part.len() > MAX_WORD_BYTES
            || part.contains('@')
            || part.bytes().filter(u8::is_ascii_digit).count() > 5
        {
            return false;
        }
        match part.parse::<u16>() {
            // SMTP has a second code after its status, as in `550 5.1.1`.
            _ if matches!(part.as_bytes(), [b'4' | b'5', b'.', _, b'.', ..]) => {
                matches!(self.label.parse(), Ok(400..600))
            }
            _ if self.follows(CODE_LABELS) => part.len() <= 32 && !part.contains('.'),
            Ok(400..600) => self.marks_status(),
            Ok(_) => self.follows("error"),
            Err(_) => self.follows(NAME_LABELS) && part.starts_with(char::is_alphabetic),
        }
    }

    fn marks_status(&self) -> bool {
        let next_word = self.next_word.trim_end_matches(PUNCTUATION).trim_end_matches('.');
        let precedes = |words: &str| words.split(' ').any(|word| word == next_word);
        let follows_id =
            self.label.ends_with("id") || self.label.ends_with("Id") || self.label.ends_with("ID");
        let is_bare = self.begins_clause && !follows_id && !self.follows(NUMBER_LABELS);
        !precedes(UNITS) && (is_bare || self.follows(STATUS_LABELS) || precedes(STATUS_PHRASES))
    }

    fn follows(&self, labels: &str) -> bool {
        let letters =
            self.label.bytes().filter(|byte| !b"_-".contains(byte)).map(|byte| byte.to_ascii_lowercase());
        labels.split(' ').any(|known| known.bytes().eq(letters.clone()))
    }
}

#[cfg(test)]
mod tests;
