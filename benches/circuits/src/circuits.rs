//! The jobs. Each parses only the fields that it needs, and keeps amounts as whole cents.

use std::path::Path;

use dbsp::operator::Max;
use dbsp::utils::{Tup2, Tup3, Tup4, Tup5, Tup6, Tup7};
use dbsp::{DBData, OrdZSet, RootCircuit, Stream, ZSetHandle};
use serde::Deserialize;

use crate::Result;
use crate::input::{Commit, read};

type Rows<R> = Stream<RootCircuit, OrdZSet<R>>;
type Name = Option<String>;

pub trait Job: Sized + Send + 'static {
    type Row: DBData;

    fn build(circuit: &mut RootCircuit) -> (Self, Rows<Self::Row>);
    fn feed(&self, folder: &Path, step: usize, commit: Commit) -> Result<()>;
    fn show(row: &Self::Row) -> String;
}

fn cents(amount: f64) -> i64 {
    (amount * 100.0).round() as i64
}

fn money(cents: i64) -> f64 {
    cents as f64 / 100.0
}

/// Changes through four left joins.
pub struct Joins {
    orders: ZSetHandle<Tup6<i64, i64, i32, i32, String, i64>>,
    customers: ZSetHandle<Tup3<i64, String, i32>>,
    /// Cities, products and sellers.
    names: [ZSetHandle<Tup2<i32, String>>; 3],
}

impl Job for Joins {
    type Row = Tup7<i64, String, i64, Name, Name, Name, Name>;

    fn build(circuit: &mut RootCircuit) -> (Self, Rows<Self::Row>) {
        let (orders, of_orders) = circuit.add_input_zset::<Tup6<i64, i64, i32, i32, String, i64>>();
        let (customers, of_customers) = circuit.add_input_zset::<Tup3<i64, String, i32>>();
        let [cities, products, sellers] = [(); 3].map(|()| {
            let (names, input) = circuit.add_input_zset::<Tup2<i32, String>>();
            (names.map_index(|Tup2(id, name)| (*id, Some(name.clone()))), input)
        });
        // The city joins its customer first, which spares the orders one index.
        let customers = customers
            .map_index(|Tup3(id, name, city)| (*city, Tup2(*id, name.clone())))
            .left_join_index(&cities.0, |_, Tup2(id, name), city| {
                Some((*id, Some(Tup2(name.clone(), city.clone()))))
            });
        let rows = orders
            .map_index(|Tup6(id, customer, product, seller, status, amount)| {
                (*customer, Tup5(*id, *product, *seller, status.clone(), *amount))
            })
            .left_join_index(&customers, |_, Tup5(id, product, seller, status, amount), customer| {
                let (name, city) =
                    customer.clone().map_or((None, None), |Tup2(name, city)| (Some(name), city));
                Some((*product, Tup6(*id, *seller, status.clone(), *amount, name, city)))
            })
            .left_join_index(&products.0, |_, Tup6(id, seller, status, amount, name, city), product| {
                Some((
                    *seller,
                    Tup6(*id, status.clone(), *amount, name.clone(), city.clone(), product.clone()),
                ))
            })
            .left_join(&sellers.0, |_, order, seller| {
                let Tup6(id, status, amount, name, city, product) = order.clone();
                Tup7(id, status, amount, name, city, product, seller.clone())
            });
        (Joins { orders: of_orders, customers: of_customers, names: [cities.1, products.1, sellers.1] }, rows)
    }

    /// The small tables come first, which is the cheapest order.
    fn feed(&self, folder: &Path, step: usize, commit: Commit) -> Result<()> {
        #[derive(Deserialize)]
        struct Named {
            id: i32,
            name: String,
        }
        #[derive(Deserialize)]
        struct Customer {
            id: i64,
            name: String,
            city: i32,
        }
        #[derive(Deserialize)]
        struct Order {
            id: i64,
            customer: i64,
            product: i32,
            seller: i32,
            status: String,
            amount: f64,
        }
        for (table, input) in ["cities", "products", "sellers"].iter().zip(&self.names) {
            read(&folder.join(table), step, (input, |row: Named| Tup2(row.id, row.name)), commit)?;
        }
        let customer = |row: Customer| Tup3(row.id, row.name, row.city);
        read(&folder.join("customers"), step, (&self.customers, customer), commit)?;
        let order =
            |row: Order| Tup6(row.id, row.customer, row.product, row.seller, row.status, cents(row.amount));
        read(&folder.join("orders"), step, (&self.orders, order), commit)
    }

    fn show(Tup7(id, status, amount, customer, city, product, seller): &Self::Row) -> String {
        let names = [customer, city, product, seller].map(|name| name.as_deref().unwrap_or_default());
        format!("{id},{status},{},{}", money(*amount), names.join(","))
    }
}

/// Sums and maxima over changes.
pub struct Status(ZSetHandle<Tup3<i32, String, i64>>);

impl Job for Status {
    type Row = Tup4<i32, String, i64, i64>;

    fn build(circuit: &mut RootCircuit) -> (Self, Rows<Self::Row>) {
        let (orders, input) = circuit.add_input_zset::<Tup3<i32, String, i64>>();
        let amounts =
            orders.map_index(|Tup3(seller, status, amount)| (Tup2(*seller, status.clone()), *amount));
        let sums = amounts.aggregate_linear_postprocess(|amount| Tup2(*amount, 1i64), |Tup2(sum, _)| sum);
        let rows = sums.join(&amounts.aggregate(Max), |Tup2(seller, status), sum, max| {
            Tup4(*seller, status.clone(), *sum, *max)
        });
        (Status(input), rows)
    }

    fn feed(&self, folder: &Path, step: usize, commit: Commit) -> Result<()> {
        #[derive(Deserialize)]
        struct Order {
            seller: i32,
            status: String,
            amount: f64,
        }
        let order = |row: Order| Tup3(row.seller, row.status, cents(row.amount));
        read(&folder.join("orders"), step, (&self.0, order), commit)
    }

    fn show(Tup4(seller, status, sum, max): &Self::Row) -> String {
        format!("{seller},{status},{},{}", money(*sum), money(*max))
    }
}

/// Top 3 over a changing sum.
pub struct Leaders(ZSetHandle<Tup3<i32, i32, i64>>);

impl Job for Leaders {
    type Row = Tup2<i32, i32>;

    fn build(circuit: &mut RootCircuit) -> (Self, Rows<Self::Row>) {
        let (orders, input) = circuit.add_input_zset::<Tup3<i32, i32, i64>>();
        let rows = orders
            .map_index(|Tup3(seller, product, amount)| (Tup2(*seller, *product), *amount))
            .aggregate_linear_postprocess(|amount| Tup2(*amount, 1i64), |Tup2(sum, _)| sum)
            .map_index(|(Tup2(seller, product), total)| (*seller, Tup2(-*total, *product)))
            .topk_asc(3)
            .map(|(seller, Tup2(_, product))| Tup2(*seller, *product));
        (Leaders(input), rows)
    }

    fn feed(&self, folder: &Path, step: usize, commit: Commit) -> Result<()> {
        #[derive(Deserialize)]
        struct Order {
            seller: i32,
            product: i32,
            amount: f64,
        }
        let order = |row: Order| Tup3(row.seller, row.product, cents(row.amount));
        read(&folder.join("orders"), step, (&self.0, order), commit)
    }

    fn show(Tup2(seller, product): &Self::Row) -> String {
        format!("{seller},{product}")
    }
}
