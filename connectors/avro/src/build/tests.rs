/// `tests/types.rs` compiles and uses the generated types. `UPDATE=1 cargo test` regenerates them.
#[test]
fn the_types_are_those_of_the_schema() {
    let folder = &format!("{}/", flott_testing::crate_folder());
    let schema = crate::Schema::from_file(format!("{folder}testdata/orders.avsc")).unwrap();
    let code = super::code(&schema);
    let path = format!("{folder}tests/generated/orders.rs");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &code).unwrap();
    }
    assert_eq!(std::fs::read_to_string(path).unwrap(), code);
}
