// errors: 9
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, alias = OldMail)]
struct WithoutQuotes;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, alias("old"))]
struct WithoutAValue;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, alias = [])]
struct EmptyList;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, alias = ["old", 2])]
struct NumberInTheList;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, alias = ["old", " "])]
struct Blank;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mails.send", alias = ["old", "mails.send"])]
struct EqualToTheName;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, alias = ["old", "older", "old"])]
struct ListedTwice;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, alias = "old", alias = "older")]
struct GivenTwice;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, aliases = ["old"])]
struct Plural;

fn main() {}
