//! Parses queries and their clauses.
use super::{
    keywords::NEED_AS,
    parser::Parser,
    tree::{
        Alias, Body, CommonTable, Direction, Form, FromItem, Join, JoinCondition, JoinKind, Node,
        Query, Select, SetOperator, SortKey, Source,
    },
};
use crate::{Result, Type, Value, error::fail};

const MAX_GROUPING_SETS: usize = 4096;
const MAX_GROUP_KEYS: usize = 1664;

const JOINS: &[(&str, JoinKind)] = &[
    ("join", JoinKind::Inner),
    ("inner join", JoinKind::Inner),
    ("left join", JoinKind::Left),
    ("left outer join", JoinKind::Left),
    ("right join", JoinKind::Right),
    ("right outer join", JoinKind::Right),
    ("full join", JoinKind::Full),
    ("full outer join", JoinKind::Full),
];

impl Parser<'_> {
    pub(super) fn query(&mut self) -> Result<Query> {
        // Each query of `WITH` can run inside the next, so their heights add up.
        let mut with = Vec::new();
        let mut height = 0;
        if let Some(may_recurse) = self.choose(&[("with recursive", true), ("with", false)]) {
            while with.is_empty() || self.eat(",") {
                let (table, own) = self
                    .measured(|parser| parser.nested(|parser| parser.common_table(may_recurse)))?;
                with.push(table);
                height += own;
            }
        }

        let (mut query, own) = self.measured(|parser| {
            let mut query = parser.nested(Self::union)?;
            parser.order_and_limit(&mut query).map(|()| query)
        })?;
        self.height_above(height + own)?;
        with.append(&mut query.with);
        Ok(Query { with, ..query })
    }

    fn common_table(&mut self, may_recurse: bool) -> Result<CommonTable> {
        let alias = self.alias()?;
        self.expect("as")?;
        let is_materialized = !self.eat("not materialized") && self.eat("materialized");
        self.expect("(")?;
        let query = self.query()?;
        self.expect(")")?;
        self.refuse(&["search", "cycle"])?;
        Ok(CommonTable {
            alias,
            query,
            may_recurse,
            is_materialized,
        })
    }

    fn order_and_limit(&mut self, query: &mut Query) -> Result<()> {
        if self.peek(0) == "order" && query.order.is_empty() {
            query.order = self.order_by()?;
        }
        loop {
            if query.limit.is_none() && self.eat("limit") {
                query.limit = Some(Box::new(if self.eat("all") {
                    self.literal(Value::Null, Type::Int8)
                } else {
                    self.expression()
                }?));
            } else if query.offset.is_none() && self.eat("offset") {
                query.offset = Some(Box::new(self.expression()?));
                _ = self.eat("row") || self.eat("rows");
            } else if query.limit.is_none() && (self.eat("fetch first") || self.eat("fetch next")) {
                let has_count = !matches!(self.peek(0), "row" | "rows");
                query.limit = Some(Box::new(if has_count {
                    self.expression()
                } else {
                    self.literal(Value::Int(1), Type::Int8)
                }?));
                _ = self.eat("row") || self.eat("rows");
                query.with_ties = !query.order.is_empty() && self.eat("with ties");
                if !query.with_ties {
                    self.expect("only")?;
                }
            } else if !self.eat("for read only") {
                return self.refuse(&[
                    "for update",
                    "for share",
                    "for no key update",
                    "for key share",
                ]);
            }
        }
    }

    pub(super) fn order_by(&mut self) -> Result<Vec<SortKey>> {
        if !self.eat("order") {
            return Ok(Vec::new());
        }
        self.expect("by")?;
        self.list(|parser| {
            let node = parser.expression()?;
            let is_descending = parser
                .choose(&[
                    ("asc", false),
                    ("desc", true),
                    ("using <", false),
                    ("using >", true),
                ])
                .unwrap_or(false);

            let nulls_first = parser
                .choose(&[("nulls first", true), ("nulls last", false)])
                .unwrap_or(is_descending);
            Ok(SortKey {
                node,
                direction: Direction {
                    is_descending,
                    nulls_first,
                },
            })
        })
    }

    fn union(&mut self) -> Result<Query> {
        self.set_operations(
            &[
                ("union", SetOperator::Union),
                ("except", SetOperator::Except),
            ],
            |parser| {
                parser.set_operations(&[("intersect", SetOperator::Intersect)], Self::simple_query)
            },
        )
    }

    fn set_operations(
        &mut self,
        operators: &[(&str, SetOperator)],
        side: fn(&mut Self) -> Result<Query>,
    ) -> Result<Query> {
        let mut left = side(self)?;
        while let Some(operator) = self.choose(operators) {
            let keeps_duplicates = !self.eat("distinct") && self.eat("all");
            let at = left.at;
            left = Query::new(
                Body::SetOperation {
                    operator,
                    keeps_duplicates,
                    sides: Box::new([left, side(self)?]),
                },
                at,
            );
        }
        Ok(left)
    }

    fn simple_query(&mut self) -> Result<Query> {
        let at = self.at();
        if self.eat("(") {
            let query = self.query()?;
            return self.expect(")").map(|()| query);
        }

        self.count_relation()?;
        self.refuse(&["insert", "update", "delete", "merge"])?;
        if self.eat("values") {
            return Ok(Query::new(
                Body::Values(self.list(|parser| parser.list_in_parentheses(Self::expression))?),
                at,
            ));
        }

        let mut select = Box::<Select>::default();
        if self.eat("table") {
            select
                .targets
                .push((self.node(Form::Star(Vec::new()), Vec::new(), at)?, None));
            select.from.push(FromItem {
                at: self.at(),
                source: Source::Table(self.path()?),
                alias: None,
            });
        } else {
            self.select(&mut select)?;
        }
        Ok(Query::new(Body::Select(select), at))
    }

    fn select(&mut self, select: &mut Select) -> Result<()> {
        self.expect("select")?;
        if !self.eat("all") && self.eat("distinct") {
            select.distinct = Some(if self.eat("on") {
                self.list_in_parentheses(Self::expression)?
            } else {
                Vec::new()
            });
        }

        if select.distinct.is_some()
            || (self.kind(0).is_some()
                && !matches!(self.peek(0), "from" | "where" | "union" | ")" | ";"))
        {
            select.targets = self.list(Self::target)?;
        }

        self.refuse(&["into"])?;
        if self.eat("from") {
            select.from = self.list(Self::joins)?;
        }

        select.filter = self.expression_after("where")?;
        if self.eat("group") {
            self.group_by(select)?;
        }

        select.having = self.expression_after("having")?;
        if self.eat("window") {
            select.windows = self.list(|parser| {
                parser.count_relation()?;
                let name = parser.name()?;
                parser.expect("as")?;
                Ok((name, parser.window()?))
            })?;
        }
        Ok(())
    }

    fn target(&mut self) -> Result<(Node, Option<String>)> {
        let at = self.at();
        if self.eat("*") {
            return Ok((self.node(Form::Star(Vec::new()), Vec::new(), at)?, None));
        }
        let node = self.expression()?;
        let has_label = self.eat("as")
            || (self.is_at_label() && !NEED_AS.split(' ').any(|word| word == self.peek(0)));
        Ok((node, if has_label { Some(self.label()?) } else { None }))
    }

    fn group_by(&mut self, select: &mut Select) -> Result<()> {
        self.expect("by")?;
        self.refuse(&["distinct"])?;
        self.eat("all");
        select.grouping_sets = vec![Vec::new()];
        loop {
            let factors = self.grouping_sets(&mut select.group_keys)?;
            select.grouping_sets = self.cross_product(&select.grouping_sets, &factors)?;
            if !self.eat(",") {
                return Ok(());
            }
        }
    }

    fn cross_product(&self, left: &[Vec<usize>], right: &[Vec<usize>]) -> Result<Vec<Vec<usize>>> {
        self.check_set_count(left.len() * right.len())?;
        Ok(left
            .iter()
            .flat_map(|left| {
                right
                    .iter()
                    .map(move |right| [&left[..], &right[..]].concat())
            })
            .collect())
    }

    fn check_set_count(&self, count: usize) -> Result<()> {
        if count > MAX_GROUPING_SETS {
            fail!(STATEMENT_TOO_COMPLEX @ self.at(), "too many grouping sets present (maximum {MAX_GROUPING_SETS})");
        }
        Ok(())
    }

    /// Reads one element of `GROUP BY`, and adds its expressions to `keys`.
    fn grouping_sets(&mut self, keys: &mut Vec<Node>) -> Result<Vec<Vec<usize>>> {
        let Some(word) = self.choose(&[
            ("rollup (", "rollup"),
            ("cube (", "cube"),
            ("grouping sets (", "sets"),
        ]) else {
            return Ok(vec![self.grouping_set(keys)?]);
        };

        let mut sets = if word == "sets" {
            Vec::new()
        } else {
            vec![Vec::new()]
        };
        loop {
            match word {
                "rollup" => sets.insert(0, [&sets[0][..], &self.grouping_set(keys)?[..]].concat()),
                "cube" => {
                    let choices = [self.grouping_set(keys)?, Vec::new()];
                    sets = self.cross_product(&sets, &choices)?;
                }
                _ => sets.append(&mut self.nested(|parser| parser.grouping_sets(keys))?),
            }
            self.check_set_count(sets.len())?;
            if !self.eat(",") {
                return self.expect(")").map(|()| sets);
            }
        }
    }

    fn grouping_set(&mut self, keys: &mut Vec<Node>) -> Result<Vec<usize>> {
        let first = keys.len();
        let is_list = self.peek(0) == "(";
        self.count_relation()?;
        if !self.eat("( )") {
            match self.expression()? {
                Node {
                    form: Form::Row,
                    mut operands,
                    ..
                } if is_list => keys.append(&mut operands),
                node => keys.push(node),
            }
        }

        if keys.len() > MAX_GROUP_KEYS {
            fail!(TOO_MANY_COLUMNS @ self.at(), "GROUP BY can have at most {MAX_GROUP_KEYS} entries");
        }
        Ok((first..keys.len()).collect())
    }

    fn joins(&mut self) -> Result<FromItem> {
        let mut left = self.nested(Self::table)?;
        loop {
            let at = self.at();
            let (kind, right, condition) = if self.eat("cross join") {
                (
                    JoinKind::Inner,
                    self.table()?,
                    JoinCondition::Using(Vec::new()),
                )
            } else if self.eat("natural") {
                (
                    self.choose(JOINS).ok_or_else(|| self.unexpected())?,
                    self.table()?,
                    JoinCondition::Natural,
                )
            } else if let Some(kind) = self.choose(JOINS) {
                (kind, self.nested(Self::joins)?, self.join_condition()?)
            } else {
                return Ok(left);
            };
            left = FromItem {
                source: Source::Join(Box::new(Join {
                    kind,
                    left,
                    right,
                    condition,
                })),
                alias: None,
                at,
            };
        }
    }

    fn join_condition(&mut self) -> Result<JoinCondition> {
        if self.eat("using") {
            let names = self.list_in_parentheses(Self::name)?;
            return self.refuse(&["as"]).map(|()| JoinCondition::Using(names));
        }
        self.expect("on")?;
        self.expression().map(JoinCondition::On)
    }

    fn table(&mut self) -> Result<FromItem> {
        self.count_relation()?;
        let is_lateral = !self.eat("only") && self.eat("lateral");
        let at = self.at();
        let mut alias = None;
        let source = if self.eat("(") {
            let source = if self.is_at_query() {
                Source::Subquery {
                    query: Box::new(self.query()?),
                    is_lateral,
                }
            } else {
                let inner = self.joins()?;
                alias = inner.alias;
                inner.source
            };
            self.expect(")")?;
            source
        } else if self.eat("rows from") {
            Source::Functions {
                calls: self.list_in_parentheses(Self::name_or_call)?,
                has_ordinality: self.eat("with ordinality"),
            }
        } else {
            match self.name_or_call()? {
                Node {
                    form: Form::Name(path),
                    ..
                } => Source::Table(path),
                call => Source::Functions {
                    calls: vec![call],
                    has_ordinality: self.eat("with ordinality"),
                },
            }
        };

        if self.eat("as") || self.is_at_name() {
            alias = Some(match &source {
                Source::Functions {
                    calls,
                    has_ordinality: false,
                } if let [
                    Node {
                        form: Form::Call(call),
                        ..
                    },
                ] = calls.as_slice() =>
                {
                    self.function_alias(&call.name)?
                }
                _ => self.alias()?,
            });
        }

        self.refuse(&["tablesample"])?;
        Ok(FromItem { source, alias, at })
    }

    fn alias(&mut self) -> Result<Alias> {
        let at = self.at();
        let name = self.name()?;
        let columns = if self.peek(0) == "(" {
            self.list_in_parentheses(Self::name)?
        } else {
            Vec::new()
        };
        Ok(Alias {
            name,
            columns,
            types: Vec::new(),
            at,
        })
    }

    /// The columns of a function can have types, and then the name is optional.
    fn function_alias(&mut self, function: &str) -> Result<Alias> {
        let at = self.at();
        let has_name = self.peek(0) != "(";
        if has_name && (self.peek(1) != "(" || matches!(self.peek(3), "," | ")")) {
            return self.alias();
        }

        let name = if has_name {
            self.name()?
        } else {
            function.to_owned()
        };
        let definitions =
            self.list_in_parentheses(|parser| Ok((parser.name()?, parser.type_name()?)))?;
        let (columns, types) = definitions.into_iter().unzip();
        Ok(Alias {
            name,
            columns,
            types,
            at,
        })
    }
}
