//! Changes of payloads.

// Fields
changes! {
    a_field_is_renamed: fails "job `work`" "missing field `cents`" "serde(alias)"
        { [Work { amount: 500 }] pub struct Work { amount: u32 } }
        => { [] pub struct Work { #[serde(rename = "cents")] amount: u32 } }

    an_optional_field_is_renamed: fails "job `work`" "`/amount`" "#[serde(alias = \"amount\")]"
        { [Work { amount: Some(500) }] pub struct Work { amount: Option<u32> } }
        => { [] pub struct Work { #[serde(rename = "cents")] amount: Option<u32> } }

    a_renamed_field_has_an_alias: passes
        { [Work { amount: Some(500) }, Work { amount: None }] pub struct Work { amount: Option<u32> } }
        => { [] pub struct Work { #[serde(rename = "cents", alias = "amount")] amount: Option<u32> } }

    a_renamed_field_has_only_a_default: fails "`/is_due`"
        { [Work { is_due: true }] pub struct Work { is_due: bool } }
        => { [] #[serde(rename_all = "camelCase")] pub struct Work { #[serde(default)] is_due: bool } }

    a_required_field_is_added: fails "missing field `note`" "serde(default)"
        { [Work { id: 1 }] pub struct Work { id: u8 } } => { [] pub struct Work { id: u8, note: String } }

    optional_fields_are_added: passes
        { [Work { id: 1 }] pub struct Work { id: u8 } }
        => { [] pub struct Work { id: u8, note: Option<String>, #[serde(default)] count: u8 } }

    a_unit_struct_gains_a_field: passes
        { [Work] pub struct Work; } => { [] pub struct Work { #[serde(default)] day: u8 } }

    a_field_is_removed: fails "`/note`"
        { [Work { id: 1, note: "a".into() }] pub struct Work { id: u8, note: String } } => { [] pub struct Work { id: u8 } }

    a_field_becomes_optional: passes
        { [Work { id: 1 }] pub struct Work { id: u8 } } => { [] pub struct Work { id: Option<u8> } }

    a_field_becomes_required: fails "`/id`"
        { [Work { id: None }] pub struct Work { id: Option<u8> } } => { [] pub struct Work { id: u8 } }

    an_omitted_field_becomes_required: fails "missing field `id`"
        { [Work { id: None }] pub struct Work { #[serde(skip_serializing_if = "Option::is_none")] id: Option<u8> } }
        => { [] pub struct Work { id: u8 } }

    a_tuple_grows: fails "dead letter"
        { [Work(1, 2)] pub struct Work(u8, u8); } => { [] pub struct Work(u8, u8, u8); }
}

// Types of values
changes! {
    a_number_is_widened: passes
        { [Work(u32::MAX)] pub struct Work(u32); } => { [] pub struct Work(i64); }

    a_number_is_narrowed: fails "`/id`" "expected u32"
        { [Work { id: 1 << 40 }] pub struct Work { id: u64 } } => { [] pub struct Work { id: u32 } }

    a_number_loses_its_sign: fails "`/id`"
        { [Work { id: -1 }] pub struct Work { id: i32 } } => { [] pub struct Work { id: u64 } }

    a_small_integer_becomes_a_float: passes
        { [Work(u32::MAX)] pub struct Work(u32); } => { [] pub struct Work(f64); }

    a_large_integer_becomes_a_float: fails "would change"
        { [Work((1 << 53) + 1)] pub struct Work(u64); } => { [] pub struct Work(f64); }

    a_float_loses_digits: fails "would change"
        { [Work(1.000_000_001)] pub struct Work(f64); } => { [] pub struct Work(f32); }

    a_number_must_not_be_zero: fails "nonzero"
        { [Work(0)] pub struct Work(u32); } => { [] pub struct Work(std::num::NonZeroU32); }

    a_text_becomes_a_uuid: fails "`/id`"
        { [Work { id: "ada".into() }] pub struct Work { id: String } } => { [] pub struct Work { id: uuid::Uuid } }

    a_uuid_becomes_a_text: passes
        { [Work { id: uuid::Uuid::max() }] pub struct Work { id: uuid::Uuid } } => { [] pub struct Work { id: String } }

    the_keys_of_a_map_are_narrowed: fails "dead letter"
        { [Work([(300, 1)].into())] pub struct Work(std::collections::BTreeMap<u16, u8>); }
        => { [] pub struct Work(std::collections::BTreeMap<u8, u8>); }
}

// Nested types
changes! {
    a_nested_optional_field_is_renamed: fails "`/lines/0/price/tax`"
        { [Work { lines: vec![Line { price: Some(Price { tax: Some(7) }) }] }]
          pub struct Work { lines: Vec<Line> } struct Line { price: Option<Price> } struct Price { tax: Option<u8> } }
        => { [] pub struct Work { lines: Vec<Line> } struct Line { price: Option<Price> }
          struct Price { #[serde(rename = "vat")] tax: Option<u8> } }

    a_renamed_parent_has_an_alias: passes
        { [Work { line: Line { tax: 7 } }] pub struct Work { line: Line } struct Line { tax: u8 } }
        => { [] pub struct Work { #[serde(rename = "item", alias = "line")] line: Line } struct Line { tax: u16 } }

    a_field_is_renamed_under_an_alias: fails "`/line/tax`"
        { [Work { line: Line { tax: Some(7) } }] pub struct Work { line: Line } struct Line { tax: Option<u8> } }
        => { [] pub struct Work { #[serde(rename = "item", alias = "line")] line: Line }
          struct Line { #[serde(rename = "vat")] tax: Option<u8> } }

    a_tree_is_narrowed: fails "size"
        { [Work { size: 1, children: vec![Work { size: 300, children: Vec::new() }] }]
          pub struct Work { size: u16, children: Vec<Work> } }
        => { [] pub struct Work { size: u8, children: Vec<Work> } }
}

// Enums
changes! {
    a_variant_is_added: passes
        { [Work(Pay::Cash)] pub struct Work(Pay); enum Pay { Cash } }
        => { [] pub struct Work(Pay); enum Pay { Card(u8), Cash } }

    a_variant_is_removed: fails "unknown variant `Card`"
        { [Work(Pay::Card(1))] pub struct Work(Pay); enum Pay { Cash, Card(u8) } }
        => { [] pub struct Work(Pay); enum Pay { Cash } }

    a_renamed_variant_has_an_alias: passes
        { [Work(Pay::Cash), Work(Pay::Card(1))] pub struct Work(Pay); enum Pay { Cash, Card(u8) } }
        => { [] pub struct Work(Pay);
          enum Pay { #[serde(rename = "Coins", alias = "Cash")] Cash, #[serde(rename = "Visa", alias = "Card")] Card(u8) } }

    a_removed_variant_falls_into_the_rest: fails "Card"
        { [Work(Pay::Card)] pub struct Work(Pay); enum Pay { Cash, Card } }
        => { [] pub struct Work(Pay); enum Pay { Cash, #[serde(other)] Unknown } }

    an_inner_variant_is_removed: fails "unknown variant `Amex`"
        { [Work(Pay::Card { brand: Brand::Amex })] pub struct Work(Pay);
          enum Pay { Cash, Card { brand: Brand } } enum Brand { Visa, Amex } }
        => { [] pub struct Work(Pay); enum Pay { Cash, Card { brand: Brand } } enum Brand { Visa } }

    a_variant_beside_a_tag_is_removed: fails "unknown variant `Card`"
        { [Work::Card(1)] #[serde(tag = "t", content = "c")] pub enum Work { Cash(u8), Card(u8) } }
        => { [] #[serde(tag = "t", content = "c")] pub enum Work { Cash(u8) } }

    a_tagged_variant_is_added: passes with samples
        { [Work::Cash { sum: 1 }] #[serde(tag = "t")] pub enum Work { Cash { sum: u8 } } }
        => { [Work::Cash { sum: 1 }, Work::Card { id: 1 }] #[serde(tag = "t")] pub enum Work { Cash { sum: u8 }, Card { id: u8 } } }

    a_tagged_variant_is_removed: fails "unknown variant `Card`" with samples
        { [Work::Cash, Work::Card { id: 1 }] #[serde(tag = "t")] pub enum Work { Cash, Card { id: u8 } } }
        => { [Work::Cash] #[serde(tag = "t")] pub enum Work { Cash } }

    a_field_of_a_tagged_variant_is_renamed: fails "`/id`" with samples
        { [Work::Cash, Work::Card { id: Some(1) }] #[serde(tag = "t")] pub enum Work { Cash, Card { id: Option<u8> } } }
        => { [Work::Cash, Work::Card { id: Some(1) }]
          #[serde(tag = "t")] pub enum Work { Cash, Card { #[serde(rename = "number")] id: Option<u8> } } }

    an_untagged_variant_is_added_last: passes with samples
        { [Work::Id(1)] #[serde(untagged)] pub enum Work { Id(u8) } }
        => { [Work::Id(1), Work::Name("a".into())] #[serde(untagged)] pub enum Work { Id(u8), Name(String) } }

    an_untagged_variant_hides_another: fails "`/note`" with samples
        { [Work::Long { id: 1, note: 2 }] #[serde(untagged)] pub enum Work { Long { id: u8, note: u8 } } }
        => { [Work::Short { id: 1 }] #[serde(untagged)] pub enum Work { Short { id: u8 }, Long { id: u8, note: u8 } } }
}

// Flattened fields
changes! {
    fields_move_into_a_flattened_struct: passes with samples
        { [Work { id: 1, tax: 7 }] pub struct Work { id: u8, tax: u8 } }
        => { [Work { id: 1, price: Price { tax: 7 } }] pub struct Work { id: u8, #[serde(flatten)] price: Price } struct Price { tax: u8 } }

    a_flattened_optional_field_is_renamed: fails "`/tax`" with samples
        { [Work { price: Price { tax: Some(7) } }] pub struct Work { #[serde(flatten)] price: Price } struct Price { tax: Option<u8> } }
        => { [Work { price: Price { tax: Some(7) } }] pub struct Work { #[serde(flatten)] price: Price }
          struct Price { #[serde(rename = "vat")] tax: Option<u8> } }

    a_struct_is_no_longer_flattened: fails "missing field `price`" with samples
        { [Work { price: Price { tax: 7 } }] pub struct Work { #[serde(flatten)] price: Price } struct Price { tax: u8 } }
        => { [] pub struct Work { price: Price } struct Price { tax: u8 } }
}

// Fields beside a random default or a flattened map
changes! {
    a_field_with_a_random_default_is_added: passes
        { [Work { amount: Some(500) }] pub struct Work { amount: Option<u32> } }
        => { [] pub struct Work { #[serde(rename = "cents", alias = "amount")] amount: Option<u32>,
          #[serde(default = "uuid::Uuid::now_v7")] id: uuid::Uuid } }

    a_field_is_renamed_beside_a_random_default: fails "`/amount`" "serde(alias"
        { [Work { amount: Some(500) }] pub struct Work { amount: Option<u32> } }
        => { [] pub struct Work { #[serde(rename = "cents")] amount: Option<u32>,
          #[serde(default = "uuid::Uuid::now_v7")] id: uuid::Uuid,
          #[serde(default = "std::time::SystemTime::now")] at: std::time::SystemTime } }

    a_field_is_renamed_beside_a_flattened_map: fails "`/amount`" "serde(alias" "sample" with samples
        { [Work { amount: Some(500) }] pub struct Work { amount: Option<u32> } }
        => { [Work { extra: [].into(), amount: Some(1) }]
          pub struct Work { #[serde(flatten)] extra: std::collections::BTreeMap<String, serde_json::Value>,
            #[serde(rename = "cents", skip_serializing_if = "Option::is_none")] amount: Option<u64> } }

    a_renamed_field_is_also_the_key_of_another_map: fails "`/text`" with samples
        { [Work { text: Some(5) }] pub struct Work { text: Option<u8> } }
        => { [Work { extra: [("a".into(), 1.into())].into(), text: Some(1) }]
          pub struct Work { #[serde(flatten)] extra: std::collections::BTreeMap<String, serde_json::Value>,
            #[serde(rename = "body")] text: Option<u8> } }

    a_field_of_a_flattened_option_has_an_alias: passes with samples
        { [Work { id: 1, price: Some(Price { tax: 7 }) }]
          pub struct Work { id: u8, #[serde(flatten)] price: Option<Price> } struct Price { tax: u8 } }
        => { [Work { id: 1, price: Some(Price { tax: 7 }) }] pub struct Work { id: u8, #[serde(flatten)] price: Option<Price> }
          struct Price { #[serde(rename = "vat", alias = "tax")] tax: u8 } }

    a_field_has_an_alias_beside_a_flattened_map: passes with samples
        { [Work { amount: Some(500), extra: [("a".into(), 1)].into() }]
          pub struct Work { amount: Option<u32>, #[serde(flatten)] extra: std::collections::BTreeMap<String, u8> } }
        => { [Work { amount: Some(500), extra: [("a".into(), 1)].into() }]
          pub struct Work { #[serde(rename = "cents", alias = "amount")] amount: Option<u32>,
            #[serde(flatten)] extra: std::collections::BTreeMap<String, u8> } }
}

// Omitted fields
changes! {
    an_omitted_flag_gets_another_default: fails "`/is_due`" "default"
        { [Work { is_due: false }] pub struct Work { #[serde(default, skip_serializing_if = "std::ops::Not::not")] is_due: bool } }
        => { [] pub struct Work { #[serde(default = "crate::contracts::yes")] is_due: bool } }

    an_omitted_number_gets_another_default: fails "`/count`" "default"
        { [Work { count: 1 }] pub struct Work {
          #[serde(default = "crate::contracts::number::<1>", skip_serializing_if = "crate::contracts::is_number::<1>")] count: u8 } }
        => { [] pub struct Work {
          #[serde(default = "crate::contracts::number::<3>", skip_serializing_if = "crate::contracts::is_number::<3>")] count: u8 } }

    an_omitted_variant_gets_another_default: fails "`/pay`" "default"
        { [Work { pay: Pay::Cash }] pub struct Work { #[serde(default, skip_serializing_if = "crate::contracts::is_default")] pay: Pay }
          #[derive(Default, PartialEq)] enum Pay { #[default] Cash, Card } }
        => { [] pub struct Work { #[serde(default)] pay: Pay } #[derive(Default)] enum Pay { Cash, #[default] Card } }

    an_omitted_field_is_now_written: passes
        { [Work { is_due: false }] pub struct Work { #[serde(default, skip_serializing_if = "std::ops::Not::not")] is_due: bool } }
        => { [] pub struct Work { #[serde(default)] is_due: bool } }
}

// Texts, lists and any JSON
changes! {
    any_json_becomes_a_text: fails "`/data`"
        { [Work { data: 1.into() }] pub struct Work { data: serde_json::Value } } => { [] pub struct Work { data: Option<String> } }

    a_list_becomes_a_set: fails "`/ids`"
        { [Work { ids: vec![7, 7] }] pub struct Work { ids: Vec<u8> } }
        => { [] pub struct Work { ids: std::collections::BTreeSet<u8> } }

    a_set_becomes_a_list: passes
        { [Work { ids: [7].into() }] pub struct Work { ids: std::collections::HashSet<u8> } } => { [] pub struct Work { ids: Vec<u8> } }

    a_text_gets_a_limit: fails "`/name`" "too long"
        { [Work { name: "a".repeat(17) }] pub struct Work { name: String } }
        => { [] pub struct Work { #[serde(deserialize_with = "crate::contracts::short_text")] name: String } }
}
