//! The reply to one DNS message. Pure.

use hanse_core::{
    traffic::{Entry, Listing},
    workload::DEFAULT_TTL,
};
use hickory_proto::{
    op::{Edns, Header, Message, MessageType, OpCode, Query, ResponseCode},
    rr::{
        DNSClass, Name, RData, Record, RecordType,
        rdata::{CAA, CNAME, NS, SOA, TXT},
    },
    serialize::binary::{BinDecodable as _, BinDecoder},
};

use super::catalog::Catalog;

/// The largest query, and the largest answer over UDP: it needs no IP fragments.
pub(super) const MAX_PAYLOAD: u16 = 1_232;

const NS_TTL: u32 = 300;

/// The longest chain of aliases in one answer.
const MAX_ALIASES: usize = 4;

/// The most TXT values in one answer. So many stay below the 4,096 bytes that a certificate
/// authority accepts.
const MAX_CHALLENGES: usize = 64;

/// The inputs of a reply.
pub(super) struct Responder<'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) holds_lease: bool,
    pub(super) random: usize,
}

impl Responder<'_> {
    /// The reply, and the size that its client takes over UDP. `None` for a packet that is no
    /// query.
    pub(super) fn reply(&self, packet: &[u8]) -> Option<(Message, usize)> {
        let header = Header::from_bytes(packet)
            .ok()
            .filter(|it| it.message_type == MessageType::Query)?;
        let unreadable = match header.op_code {
            OpCode::Query => ResponseCode::FormErr,
            _ => ResponseCode::NotImp,
        };
        let mut reply = Message::error_msg(header.id, header.op_code, unreadable);
        // The parser allocates by these counts.
        let counts = header.counts;
        let most = counts
            .queries
            .max(counts.answers)
            .max(counts.authorities)
            .max(counts.additionals);
        let Some(Ok(request)) = (most <= 2).then(|| Message::from_vec(packet)) else {
            if begins_opt_record(packet) == Some(true) {
                reply.edns.insert(Edns::new()).set_max_payload(MAX_PAYLOAD);
            }
            return Some((reply, 512));
        };
        reply.metadata.recursion_desired = header.recursion_desired;
        if let Some(theirs) = &request.edns {
            reply
                .edns
                .insert(Edns::new())
                .set_max_payload(MAX_PAYLOAD)
                .set_dnssec_ok(theirs.flags().dnssec_ok);
        }
        let [query] = &request.queries[..] else {
            return Some((reply, 512));
        };
        let code = if header.op_code != OpCode::Query {
            ResponseCode::NotImp
        } else if request.version() > 0 {
            ResponseCode::BADVERS
        } else {
            self.answer(query, &mut reply)
                .unwrap_or(ResponseCode::ServFail)
        };
        if code == ResponseCode::ServFail {
            reply.answers.clear();
        }
        reply.metadata.response_code = code;
        reply.metadata.authoritative =
            matches!(code, ResponseCode::NoError | ResponseCode::NXDomain);
        let size = request.max_payload().min(MAX_PAYLOAD);
        reply.queries = request.queries;
        Some((reply, size.into()))
    }

    /// `None` if this server does not know the answer, so that the resolver is to ask the next
    /// server.
    fn answer(&self, query: &Query, reply: &mut Message) -> Option<ResponseCode> {
        let (name, asked) = (text_of(&query.name), query.query_type);
        let is_offered = query.query_class == DNSClass::IN
            && !matches!(asked, RecordType::AXFR | RecordType::IXFR);
        let Some((zone, _)) = self
            .catalog
            .zones
            .enclosing(&name)
            .filter(|(_, it)| is_offered && !it.external)
        else {
            return Some(ResponseCode::Refused);
        };
        let servers = self.catalog.name_servers.get(zone)?;
        let record = |ttl, data| Record::from_rdata(query.name.clone(), ttl, data);
        let mut code = ResponseCode::NoError;
        let aliases = reply.answers.len();
        let mut listing = self.catalog.directory.find(&name, zone);
        if let Some(data) = self.for_acme(&name, asked, &listing) {
            let records = data.into_iter().map(|data| record(DEFAULT_TTL, data));
            reply.answers.extend(records);
            listing = Listing::Empty;
        }
        let is_apex = name == *zone;
        match (listing, asked) {
            (_, RecordType::SOA) | (Listing::Empty, RecordType::ANY) if is_apex => {
                reply.answers.push(self.soa(zone, servers)?);
            }
            (_, RecordType::NS) if is_apex => {
                reply.answers.extend(
                    servers
                        .iter()
                        .filter_map(|it| absolute(it))
                        .map(|it| record(NS_TTL, RData::NS(NS(it)))),
                );
            }
            (Listing::Host(entry), _)
                if entry.route.host != name && self.catalog.is_unsure_of(&name, zone) =>
            {
                return None;
            }
            (Listing::Host(entry), RecordType::A | RecordType::AAAA | RecordType::ANY) => {
                if !self.knows_addresses(entry) {
                    return None;
                }
                let mut addresses = entry.addresses(asked == RecordType::AAAA, self.random);
                if asked == RecordType::ANY && addresses.is_empty() {
                    addresses = entry.addresses(true, self.random);
                }
                reply.answers.extend(
                    addresses
                        .into_iter()
                        .map(|it| record(entry.route.ttl_seconds(), it.into())),
                );
            }
            (Listing::Alias(target), _) => {
                let target = absolute(target)?;
                reply
                    .answers
                    .push(record(DEFAULT_TTL, RData::CNAME(CNAME(target.clone()))));
                let is_inside = self
                    .catalog
                    .zones
                    .enclosing(&text_of(&target))
                    .is_some_and(|(other, _)| other == zone);
                let follows = !matches!(asked, RecordType::CNAME | RecordType::ANY)
                    && reply.answers.len() < MAX_ALIASES;
                if is_inside && follows {
                    return self.answer(&Query::query(target, asked), reply);
                }
                return Some(code);
            }
            (Listing::Empty | Listing::Missing, _) if self.catalog.is_unsure_of(&name, zone) => {
                return None;
            }
            (Listing::Missing, _) if !self.holds_lease => return None,
            (Listing::Missing, _) => code = ResponseCode::NXDomain,
            (Listing::Host(_) | Listing::Empty, _) => {}
        }
        if reply.answers.len() == aliases {
            reply.authorities.push(self.soa(zone, servers)?);
        }
        Some(code)
    }

    /// A name that has lost its addresses, as in a move, gets an empty answer. After SERVFAIL from
    /// the other name servers, a resolver would wait half a minute for the name server of a lost
    /// member, and miss the address of the new host.
    fn knows_addresses(&self, entry: &Entry) -> bool {
        if entry.endpoints.is_empty() {
            return self.holds_lease && self.catalog.addressed.contains(&entry.route.host);
        }
        self.holds_lease || !entry.needs_lease
    }

    /// The records that a pending ACME challenge gives `name`; `None` if no challenge concerns the
    /// query.
    fn for_acme(&self, name: &str, asked: RecordType, listing: &Listing<'_>) -> Option<Vec<RData>> {
        if let Some(host) = name.strip_prefix("_acme-challenge.") {
            let values = self.catalog.challenges_for(host);
            let values = values.filter(|_| !matches!(listing, Listing::Alias(_)))?;
            let is_asked = matches!(asked, RecordType::TXT | RecordType::ANY);
            let values = values
                .iter()
                .take(if is_asked { MAX_CHALLENGES } else { 0 });
            let texts =
                values.filter_map(|value| TXT::try_new(std::iter::once(value.as_bytes())).ok());
            return Some(texts.map(RData::TXT).collect());
        }
        // This record hides the CAA records of the parent zone, so only a name that needs it gets
        // it.
        let forbids_wildcard = asked == RecordType::CAA
            && self.catalog.challenges_for(name).is_some()
            && self.catalog.directory.forbids_wildcard_certificate(name);
        forbids_wildcard.then(|| vec![RData::CAA(CAA::new_issuewild(false, None, Vec::new()))])
    }

    /// No secondary transfers the zone, so refresh, retry and expiry are only customary.
    fn soa(&self, zone: &str, servers: &[String]) -> Option<Record> {
        let apex = absolute(zone)?;
        let soa = SOA::new(
            absolute(servers.first()?)?,
            apex.prepend_label("hostmaster").ok()?,
            self.catalog.serial,
            7_200,
            1_800,
            1_209_600,
            DEFAULT_TTL,
        );
        Some(Record::from_rdata(apex, DEFAULT_TTL, RData::SOA(soa)))
    }
}

/// Whether an OPT record follows the only question. A FORMERR without that record would tell the
/// client that this server has no EDNS (RFC 6891, section 7).
fn begins_opt_record(packet: &[u8]) -> Option<bool> {
    let mut decoder = BinDecoder::new(packet);
    let counts = Header::read(&mut decoder).ok()?.counts;
    Query::read(&mut decoder).ok()?;
    Name::read(&mut decoder).ok()?;
    let kind = RecordType::read(&mut decoder).ok()?;
    Some(counts.queries == 1 && counts.additionals > 0 && kind == RecordType::OPT)
}

fn absolute(name: &str) -> Option<Name> {
    Name::from_labels(name.split('.').map(str::as_bytes)).ok()
}

/// `name` in lower case, without the final dot. A dot inside a label is replaced, so that it
/// separates nothing.
fn text_of(name: &Name) -> String {
    let mut text = String::with_capacity(name.len());
    for label in name {
        text.extend(label.iter().map(|it| {
            if *it == b'.' {
                '?'
            } else {
                char::from(it.to_ascii_lowercase())
            }
        }));
        text.push('.');
    }
    text.pop();
    text
}

#[cfg(test)]
mod tests {
    use hanse_core::{
        id::Generation,
        traffic::{Claim, Directory, Endpoint},
    };
    use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
    use serde_json::{from_value, json};

    use super::*;

    fn catalog() -> Catalog {
        let mut catalog = Catalog::unloaded(
            from_value(
                json!({"apps.example": {"owner": "acme"}, "new.example": {"owner": "acme"}}),
            )
            .unwrap(),
        );
        catalog
            .name_servers
            .insert("apps.example".into(), vec!["ns.example".into()]);
        for (host, needs_lease) in [("shop.eu.apps.example", false), ("db.apps.example", true)] {
            let route = from_value(json!({"host": host, "to": {"kind": "Service", "name": "web"}, "acmeChallenge": "_shop.acme.example"})).unwrap();
            let endpoints = vec![Endpoint {
                addresses: [[192, 0, 2, 1].into()].into(),
                ready: 1,
            }];
            catalog.directory.insert(
                Generation(1),
                &"acme/shop/web".parse().unwrap(),
                Entry {
                    route,
                    needs_lease,
                    endpoints,
                },
            );
        }
        catalog
    }

    fn query(name: &str, asked: RecordType) -> Message {
        let mut message = Message::new(7, MessageType::Query, OpCode::Query);
        message.add_query(Query::query(absolute(name).unwrap(), asked));
        message
    }

    fn ask(request: &Message, holds_lease: bool) -> Message {
        let (reply, _) = Responder {
            catalog: &catalog(),
            holds_lease,
            random: 0,
        }
        .reply(&request.to_vec().unwrap())
        .unwrap();
        Message::from_vec(&reply.to_vec().unwrap()).unwrap()
    }

    #[test]
    fn each_query_gets_its_code_and_records() {
        use RecordType::{A, AAAA, AXFR, TXT};
        use ResponseCode::{NXDomain, NoError, Refused, ServFail};
        const NEGATIVE: &str = "ns.example. hostmaster.apps.example. 0 7200 1800 1209600 5";
        for (name, asked, holds_lease, code, data) in [
            ("ShOp.eu.apps.example", A, false, NoError, "192.0.2.1"),
            ("shop.eu.apps.example", AAAA, true, NoError, NEGATIVE),
            ("eu.apps.example", A, true, NoError, NEGATIVE),
            ("us.apps.example", A, true, NXDomain, NEGATIVE),
            ("apps.example", RecordType::NS, true, NoError, "ns.example."),
            (
                "_acme-challenge.db.apps.example",
                TXT,
                true,
                NoError,
                "_shop.acme.example.",
            ),
            ("db.apps.example", A, true, NoError, "192.0.2.1"),
            ("db.apps.example", A, false, ServFail, ""),
            ("a.new.example", A, true, ServFail, ""),
            ("apps.example", AXFR, true, Refused, ""),
            ("myapps.example", A, true, Refused, ""),
        ] {
            let reply = ask(&query(name, asked), holds_lease);
            let records: String = reply.all_sections().map(|it| it.data.to_string()).collect();
            assert_eq!(
                (reply.response_code, records.as_str(), reply.authoritative),
                (code, data, !data.is_empty()),
                "{name} {asked}"
            );
            assert_eq!(reply.queries[0].name.to_ascii(), format!("{name}."));
        }
    }

    #[test]
    fn only_the_workload_with_a_name_answers_its_challenges_and_gets_no_wildcard_over_others() {
        use RecordType::{A, CAA, TXT};
        let mut catalog = catalog();
        for (born, workload, host) in [
            (3, "blog", "blog.apps.example"),
            (4, "late", "blog.apps.example"),
            (5, "admin", "admin.blog.apps.example"),
            (6, "sites", "*.sites.apps.example"),
            (7, "aliased", "db.apps.example"),
        ] {
            let key = format!("acme/shop/{workload}").parse().unwrap();
            let route: hanse_core::workload::Route =
                from_value(json!({"host": host, "to": {"kind": "Service", "name": "web"}}))
                    .unwrap();
            let names = [route.base_name(), "blog.apps.example"];
            let challenges = names.map(|name| (name.to_owned(), [workload.to_owned()].into()));
            let entry = Entry {
                route,
                needs_lease: false,
                endpoints: Vec::new(),
            };
            catalog.directory.insert(Generation(born), &key, entry);
            catalog.challenges.insert(key, challenges.into());
        }
        let responder = Responder {
            catalog: &catalog,
            holds_lease: true,
            random: 0,
        };
        for (name, asked, data) in [
            ("_acme-challenge.blog", TXT, "blog"),
            ("_acme-challenge.blog", A, ""),
            ("_acme-challenge.admin.blog", TXT, "admin"),
            ("_acme-challenge.sites", TXT, "sites"),
            ("_acme-challenge.db", TXT, "_shop.acme.example."),
            ("blog", CAA, "0 issuewild \";\""),
            ("admin.blog", CAA, ""),
            ("sites", CAA, ""),
        ] {
            let request = query(&format!("{name}.apps.example"), asked);
            let (reply, _) = responder.reply(&request.to_vec().unwrap()).unwrap();
            let records: String = reply
                .answers
                .iter()
                .map(|record| record.data.to_string())
                .collect();
            assert_eq!(
                (reply.response_code, records.as_str()),
                (ResponseCode::NoError, data),
                "{name} {asked}"
            );
        }
    }

    fn list(directory: &mut Directory, host: &str, address: &str, alias: Option<&str>) {
        let route = from_value(
            json!({"host": host, "to": {"kind": "Service", "name": "web"}, "acmeChallenge": alias}),
        )
        .unwrap();
        let endpoints = vec![Endpoint {
            addresses: [address.parse().unwrap()].into(),
            ready: 1,
        }];
        directory.insert(
            Generation(2),
            &"acme/shop/other".parse().unwrap(),
            Entry {
                route,
                needs_lease: false,
                endpoints,
            },
        );
    }

    /// The code and the types of the answers.
    fn outcome(catalog: &Catalog, name: &str, asked: RecordType) -> String {
        let responder = Responder {
            catalog,
            holds_lease: true,
            random: 0,
        };
        let (reply, _) = responder
            .reply(&query(name, asked).to_vec().unwrap())
            .unwrap();
        let types: Vec<_> = reply.answers.iter().map(Record::record_type).collect();
        format!("{:?} {types:?}", reply.response_code)
    }

    #[test]
    fn a_name_that_has_lost_its_address_gets_an_empty_answer_and_a_new_name_gets_none() {
        const NAME: &str = "blog.apps.example";
        let (mut catalog, workload) = (catalog(), "acme/shop/blog".parse().unwrap());
        let route = json!({"host": NAME, "to": {"kind": "Service", "name": "web"}});
        let claim: Claim =
            from_value(json!({"routes": [route], "born": 3, "stopsWithLease": false})).unwrap();
        let report = |catalog: &mut Catalog, has_address: bool| {
            let endpoint = has_address.then(|| Endpoint {
                addresses: [[192, 0, 2, 1].into()].into(),
                ready: 1,
            });
            let entry = Entry {
                route: claim.routes[0].clone(),
                needs_lease: false,
                endpoints: Vec::from_iter(endpoint),
            };
            catalog.unlist(&workload, &claim, Some(&claim));
            catalog.list(claim.born, &workload, entry);
            outcome(catalog, NAME, RecordType::A)
        };
        assert_eq!(report(&mut catalog, false), "ServFail []");
        assert_eq!(report(&mut catalog, true), "NoError [A]");
        assert_eq!(report(&mut catalog, false), "NoError []");
        assert_eq!(report(&mut catalog, false), "NoError []");

        let cut_off = Responder {
            catalog: &catalog,
            holds_lease: false,
            random: 0,
        };
        let packet = query(NAME, RecordType::A).to_vec().unwrap();
        let (reply, _) = cut_off.reply(&packet).unwrap();
        assert_eq!(reply.response_code, ResponseCode::ServFail);

        catalog.unlist(&workload, &claim, None);
        assert_eq!(report(&mut catalog, false), "ServFail []");
    }

    #[test]
    fn an_uncertified_name_fails_only_the_answers_that_it_would_change() {
        let mut catalog = catalog();
        list(
            &mut catalog.directory,
            "*.cafe.apps.example",
            "192.0.2.2",
            None,
        );
        list(
            &mut catalog.uncertified,
            "new.apps.example",
            "192.0.2.3",
            None,
        );
        list(
            &mut catalog.uncertified,
            "x.vip.cafe.apps.example",
            "192.0.2.3",
            None,
        );
        for (name, expected) in [
            ("any.cafe.apps.example", "NoError [A]"),
            ("cafe.apps.example", "NoError []"),
            ("us.apps.example", "NXDomain []"),
            ("new.apps.example", "ServFail []"),
            ("x.vip.cafe.apps.example", "ServFail []"),
        ] {
            assert_eq!(outcome(&catalog, name, RecordType::A), expected, "{name}");
        }
    }

    #[test]
    fn any_finds_a_record_and_aliases_are_followed_inside_the_zone() {
        let mut catalog = catalog();
        list(&mut catalog.directory, "*.apps.example", "192.0.2.2", None);
        list(
            &mut catalog.directory,
            "six.apps.example",
            "2001:db8::1",
            Some("db.apps.example"),
        );
        list(
            &mut catalog.directory,
            "loop.apps.example",
            "192.0.2.3",
            Some("_acme-challenge.loop.apps.example"),
        );
        list(
            &mut catalog.directory,
            "*.w.apps.example",
            "192.0.2.4",
            Some("_w.acme.example"),
        );
        for (name, asked, expected) in [
            ("six.apps.example", RecordType::ANY, "NoError [AAAA]"),
            ("apps.example", RecordType::ANY, "NoError [SOA]"),
            (
                "_acme-challenge.six.apps.example",
                RecordType::A,
                "NoError [CNAME, A]",
            ),
            (
                "_acme-challenge.loop.apps.example",
                RecordType::A,
                "NoError [CNAME, CNAME, CNAME, CNAME]",
            ),
            (
                "x._acme-challenge.w.apps.example",
                RecordType::A,
                "NXDomain []",
            ),
        ] {
            assert_eq!(outcome(&catalog, name, asked), expected, "{name}");
        }
    }

    #[test]
    fn a_message_without_a_question_gets_the_code_of_its_opcode_and_keeps_edns() {
        for (op_code, code) in [
            (OpCode::Unknown(15), ResponseCode::NotImp),
            (OpCode::Query, ResponseCode::FormErr),
        ] {
            let mut request = Message::new(7, MessageType::Query, op_code);
            request.edns = Some(Edns::new());
            let reply = ask(&request, true);
            assert_eq!((reply.response_code, reply.edns.is_some()), (code, true));
        }
    }

    #[test]
    fn a_fault_in_the_opt_record_gets_formerr_with_an_opt_record() {
        let mut request = query("db.apps.example", RecordType::A);
        request.edns = Some(Edns::new());
        let (packet, catalog) = (request.to_vec().unwrap(), catalog());
        let responder = Responder {
            catalog: &catalog,
            holds_lease: true,
            random: 0,
        };
        for (length, has_opt) in [(packet.len() - 1, true), (20, false)] {
            let (reply, _) = responder.reply(&packet[..length]).unwrap();
            assert_eq!(
                (reply.response_code, reply.edns.is_some()),
                (ResponseCode::FormErr, has_opt)
            );
        }
    }

    #[test]
    fn an_unknown_version_of_edns_gets_badvers() {
        let mut request = query("db.apps.example", RecordType::A);
        request.edns.insert(Edns::new()).set_version(1);
        let reply = ask(&request, true);
        assert_eq!(
            (
                u16::from(reply.response_code),
                reply.version(),
                reply.max_payload()
            ),
            (16, 0, MAX_PAYLOAD)
        );
    }

    #[test]
    fn a_damaged_packet_gets_a_small_reply_that_is_not_answered_in_turn() {
        let (mut random, catalog) = (StdRng::seed_from_u64(1), catalog());
        let responder = Responder {
            catalog: &catalog,
            holds_lease: true,
            random: 0,
        };
        for _ in 0..20_000 {
            let mut packet = query("shop.eu.apps.example", RecordType::A)
                .to_vec()
                .unwrap();
            let at = random.random_range(0..packet.len());
            packet[at] = random.random();
            packet.truncate(random.random_range(0..200));
            if let Some((reply, _)) = responder.reply(&packet) {
                let bytes = reply.to_vec().unwrap();
                assert!(
                    bytes.len() < 128 && responder.reply(&bytes).is_none(),
                    "{packet:?}"
                );
            }
        }
    }
}
