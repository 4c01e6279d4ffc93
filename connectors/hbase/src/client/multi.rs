//! Many gets or mutations at once. Each server gets one call, and all calls are sent before any answer is read.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use flott_schema::Result;
use flott_schema::encoding::write_varint;
use prost::Message;

use super::cell::take;
use super::messages::{Get, MultiResponse, Mutation, RegionSpecifier};
use super::regions::Region;
use super::{Client, Fault};

/// The first bytes of protobuf fields. These messages are put together from encoded parts.
const REGION_ACTION: u8 = 1 << 3 | 2;
const REGION: u8 = 1 << 3 | 2;
const ACTION: u8 = 3 << 3 | 2;
const INDEX: u8 = 1 << 3;
const MUTATION: u8 = 2 << 3 | 2;
const GET: u8 = 3 << 3 | 2;

/// Encoded actions. They may be applied in any order.
#[derive(Default)]
pub struct Actions {
    bytes: Vec<u8>,
    actions: Vec<Action>,
}

struct Action {
    /// The caller's name for it.
    id: u32,
    key: Range<usize>,
    message: Range<usize>,
    cells: Range<usize>,
}

impl Actions {
    pub fn get(&mut self, id: u32, get: &Get) {
        self.push(id, &get.row, GET, get, &[]);
    }

    pub fn mutate(&mut self, id: u32, mutation: &Mutation, cells: &[u8]) {
        self.push(id, &mutation.row, MUTATION, mutation, cells);
    }

    fn push(&mut self, id: u32, key: &[u8], field: u8, message: &impl Message, cells: &[u8]) {
        let Actions { bytes, actions } = self;
        let mut append = |write: &dyn Fn(&mut Vec<u8>)| {
            let start = bytes.len();
            write(bytes);
            start..bytes.len()
        };
        let key = append(&|bytes| bytes.extend_from_slice(key));
        let message = append(&|bytes| {
            bytes.push(INDEX);
            write_varint(actions.len() as u64, bytes);
            put_message(bytes, field, message);
        });
        actions.push(Action { id, key, message, cells: append(&|bytes| bytes.extend_from_slice(cells)) });
    }

    pub fn size_bytes(&self) -> usize {
        self.bytes.len()
    }

    pub fn clear(&mut self) {
        self.bytes.clear();
        self.actions.clear();
    }

    /// The request and the cell block for these regions.
    fn encode(&self, shares: &[Share]) -> (Vec<u8>, Vec<u8>) {
        let (mut request, mut block, mut body) = (Vec::new(), Vec::new(), Vec::new());
        for (region, members) in shares {
            body.clear();
            put_message(&mut body, REGION, &RegionSpecifier::named(&region.name));
            for Action { message, cells, .. } in members.iter().map(|at| &self.actions[*at]) {
                put_bytes(&mut body, ACTION, &self.bytes[message.clone()]);
                block.extend_from_slice(&self.bytes[cells.clone()]);
            }
            put_bytes(&mut request, REGION_ACTION, &body);
        }
        (request, block)
    }
}

fn put_message(out: &mut Vec<u8>, field: u8, message: &impl Message) {
    out.push(field);
    // A vector always has room.
    let _ = message.encode_length_delimited(out);
}

fn put_bytes(out: &mut Vec<u8>, field: u8, bytes: &[u8]) {
    out.push(field);
    write_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

/// A region, and the positions of its actions.
type Share = (Arc<Region>, Vec<usize>);

impl Client {
    /// Passes the id and the cells of each action that succeeds to `done`, and returns the others.
    pub fn multi(
        &mut self,
        actions: &Actions,
        done: &mut dyn FnMut(u32, &[u8]) -> Result<()>,
    ) -> Result<Vec<(u32, Fault)>> {
        let (servers, mut failed) = (self.divide(actions)?, Vec::new());
        let send = |(server, shares): (&String, &Vec<Share>)| {
            let (request, block) = actions.encode(shares);
            self.send(server, "Multi", &request, &block)
        };
        let sent = Vec::from_iter(servers.iter().map(send));
        // Each server is heard before anything can fail, so that no call is left to overtake a later one.
        let receive = |(server, sent): (&String, Result<(), Fault>)| {
            sent.and_then(|()| self.receive::<MultiResponse>(server))
        };
        let answers = Vec::from_iter(servers.keys().zip(sent).map(receive));
        let mut outcomes: Vec<Option<Result<&[u8], Fault>>> = vec![None; actions.actions.len()];
        for ((server, shares), answer) in servers.iter().zip(&answers) {
            let mut block = answer.as_ref().map_or(&[][..], |answer| answer.cells());
            for (at, (region, members)) in shares.iter().enumerate() {
                let of_region = answer.as_ref().ok().and_then(|answer| answer.message.regions.get(at));
                for outcome in of_region.iter().flat_map(|of_region| &of_region.outcomes) {
                    let cells = outcome.row.as_ref().and_then(|row| take(&mut block, row.cells));
                    let fault = outcome.exception.as_ref().map(|exception| Err(Fault::of(exception, server)));
                    if let Some(place) = outcomes.get_mut(outcome.index as usize) {
                        *place = fault.or(cells.map(Ok));
                    }
                }
                // For actions without an outcome of their own.
                let common = match (answer, of_region.and_then(|of_region| of_region.exception.as_ref())) {
                    (Err(fault), _) => fault.clone(),
                    (_, Some(exception)) => Fault::of(exception, server),
                    _ => Fault::malformed(server),
                };
                for at in members {
                    let id = actions.actions[*at].id;
                    match outcomes[*at].take().unwrap_or_else(|| Err(common.clone())) {
                        Ok(cells) => done(id, cells)?,
                        Err(fault) => {
                            self.note(region, &fault);
                            failed.push((id, fault));
                        }
                    }
                }
            }
        }
        Ok(failed)
    }

    /// By server.
    fn divide(&mut self, actions: &Actions) -> Result<BTreeMap<String, Vec<Share>>> {
        let mut shares = BTreeMap::<*const Region, Share>::new();
        for (at, action) in actions.actions.iter().enumerate() {
            let region = self.locate(&actions.bytes[action.key.clone()])?;
            shares.entry(Arc::as_ptr(&region)).or_insert_with(|| (region, Vec::new())).1.push(at);
        }
        let mut servers = BTreeMap::<String, Vec<Share>>::new();
        for share in shares.into_values() {
            servers.entry(share.0.server.clone()).or_default().push(share);
        }
        Ok(servers)
    }
}
