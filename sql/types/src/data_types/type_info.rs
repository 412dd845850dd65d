//! The OIDs, names, sizes and categories of types.

use super::{FIRST_USER_OID, Type, TypeIdentity, range};
use std::fmt;

/// For each type: its OID, the OID of its array type, its size (-1 if variable), and its names, the official one first.
struct TypeInfo {
    ty: Type,
    oid: u32,
    array_oid: u32,
    size: i16,
    category: char,
    names: &'static [&'static str],
}

macro_rules! types {
    ($($ty:ident $(($id:literal))? $oid:literal $array:literal $size:literal $category:literal $names:expr;)*) => {
        static FACTS: &[TypeInfo] = &[$(TypeInfo {
            ty: Type::$ty $(($id))?, oid: $oid, array_oid: $array, size: $size, category: $category, names: &$names,
        },)*];
        /// The array type of each element type.
        const ARRAYS: &[(Type, Type)] = &[$((Type::$ty $(($id))?, Type::Array(&Type::$ty $(($id))?)),)*];

        impl Type {
            #[inline]
            fn facts(self) -> Option<&'static TypeInfo> {
                match self {
                    $(Self::$ty $(($id))? => Some(const { &FACTS[POSITIONS[$oid] as usize] }),)*
                    _ => None,
                }
            }
        }
    };
}

types! {
    Unknown 705 0 -2 'X' ["unknown"];
    Bool 16 1000 1 'B' ["boolean", "bool"];
    Int2 21 1005 2 'N' ["smallint", "int2"];
    Int4 23 1007 4 'N' ["integer", "int4", "int"];
    Int8 20 1016 8 'N' ["bigint", "int8"];
    Float4 700 1021 4 'N' ["real", "float4"];
    Float8 701 1022 8 'N' ["double precision", "float8"];
    Numeric 1700 1231 -1 'N' ["numeric", "decimal"];
    Text 25 1009 -1 'S' ["text"];
    Varchar 1043 1015 -1 'S' ["character varying", "varchar"];
    Char 1042 1014 -1 'S' ["character", "bpchar"];
    OneChar 18 1002 1 'Z' ["\"char\"", "char"];
    Name 19 1003 64 'S' ["name"];
    Bytea 17 1001 -1 'U' ["bytea"];
    Date 1082 1182 4 'D' ["date"];
    Time 1083 1183 8 'D' ["time without time zone", "time"];
    Timestamp 1114 1115 8 'D' ["timestamp without time zone", "timestamp"];
    Timestamptz 1184 1185 8 'D' ["timestamp with time zone", "timestamptz"];
    Interval 1186 1187 16 'T' ["interval"];
    Uuid 2950 2951 16 'U' ["uuid"];
    Json 114 199 -1 'U' ["json"];
    Jsonb 3802 3807 -1 'U' ["jsonb"];
    Oid 26 1028 4 'N' ["oid"];
    Regclass 2205 2210 4 'N' ["regclass"];
    Regtype 2206 2211 4 'N' ["regtype"];
    Regproc 24 1008 4 'N' ["regproc"];
    Regprocedure 2202 2207 4 'N' ["regprocedure"];
    Regnamespace 4089 4090 4 'N' ["regnamespace"];
    Regrole 4096 4097 4 'N' ["regrole"];
    Int2Vector 22 1006 -1 'A' ["int2vector"];
    OidVector 30 1013 -1 'A' ["oidvector"];
    Record 2249 2287 -1 'P' ["record"];
    Void 2278 0 4 'P' ["void"];
    Timetz 1266 1270 12 'D' ["time with time zone", "timetz"];
    Tsvector 3614 3643 -1 'U' ["tsvector"];
    Tsquery 3615 3645 -1 'U' ["tsquery"];
    Jsonpath 4072 4073 -1 'U' ["jsonpath"];
    Regcollation 4191 4192 4 'N' ["regcollation"];
    Regconfig 3734 3735 4 'N' ["regconfig"];
    Regdictionary 3769 3770 4 'N' ["regdictionary"];
    Inet 869 1041 -1 'I' ["inet"];
    Cidr 650 651 -1 'I' ["cidr"];
    Macaddr 829 1040 6 'U' ["macaddr"];
    Bit 1560 1561 -1 'V' ["bit"];
    Varbit 1562 1563 -1 'V' ["bit varying", "varbit"];
    Citext 15900 15901 -1 'S' ["citext"];
    Hstore 15920 15921 -1 'U' ["hstore"];
    Ltree 15922 15923 -1 'U' ["ltree"];
    Lquery 15924 15925 -1 'U' ["lquery"];
    Ltxtquery 15926 15927 -1 'U' ["ltxtquery"];
    Tid 27 1010 6 'U' ["tid"];
    Xid 28 1011 4 'U' ["xid"];
    Xid8 5069 271 8 'U' ["xid8"];
    PgLsn 3220 3221 8 'U' ["pg_lsn"];
    PgSnapshot 5038 5039 -1 'U' ["pg_snapshot"];
    TxidSnapshot 2970 2949 -1 'U' ["txid_snapshot"];
    Money 790 791 8 'N' ["money"];
    Point 600 1017 16 'G' ["point"];
    Aclitem 1033 1034 12 'U' ["aclitem"];
    Refcursor 1790 2201 -1 'U' ["refcursor"];
    NodeTree 194 0 -1 'Z' ["pg_node_tree"];
    Ndistinct 3361 0 -1 'Z' ["pg_ndistinct"];
    Dependencies 3402 0 -1 'Z' ["pg_dependencies"];
    McvList 5017 0 -1 'Z' ["pg_mcv_list"];
    Regoper 2203 2208 4 'N' ["regoper"];
    Regoperator 2204 2209 4 'N' ["regoperator"];
    Geometry 15902 15903 -1 'U' ["geometry"];
    Geography 15904 15905 -1 'U' ["geography"];
    Box2d 15906 15907 -1 'U' ["box2d"];
    Box3d 15908 15909 -1 'U' ["box3d"];
    Spheroid 15910 15911 -1 'U' ["spheroid"];
    Cstring 2275 1263 -2 'P' ["cstring"];
    Trigger 2279 0 4 'P' ["trigger"];
    EventTrigger 3838 0 4 'P' ["event_trigger"];
    Internal 2281 0 8 'P' ["internal"];
    Any 2276 0 4 'P' ["\"any\"", "any"];
    AnyElement 2283 0 4 'P' ["anyelement"];
    AnyArray 2277 0 -1 'P' ["anyarray"];
    AnyNonArray 2776 0 4 'P' ["anynonarray"];
    AnyEnum 3500 0 4 'P' ["anyenum"];
    AnyRange 3831 0 -1 'P' ["anyrange"];
    AnyMultirange 4537 0 -1 'P' ["anymultirange"];
    AnyCompatible 5077 0 4 'P' ["anycompatible"];
    AnyCompatibleArray 5078 0 -1 'P' ["anycompatiblearray"];
    AnyCompatibleNonArray 5079 0 4 'P' ["anycompatiblenonarray"];
    AnyCompatibleRange 5080 0 -1 'P' ["anycompatiblerange"];
    AnyCompatibleMultirange 4538 0 -1 'P' ["anycompatiblemultirange"];
    Unsupported(29) 29 1012 4 'U' ["cid"];
    Unsupported(32) 32 0 8 'P' ["pg_ddl_command"];
    Unsupported(142) 142 143 -1 'U' ["xml"];
    Unsupported(269) 269 0 4 'P' ["table_am_handler"];
    Unsupported(325) 325 0 4 'P' ["index_am_handler"];
    Unsupported(601) 601 1018 32 'G' ["lseg"];
    Unsupported(602) 602 1019 -1 'G' ["path"];
    Unsupported(603) 603 1020 32 'G' ["box"];
    Unsupported(604) 604 1027 -1 'G' ["polygon"];
    Unsupported(628) 628 629 24 'G' ["line"];
    Unsupported(718) 718 719 24 'G' ["circle"];
    Unsupported(774) 774 775 8 'U' ["macaddr8"];
    Unsupported(2280) 2280 0 4 'P' ["language_handler"];
    Unsupported(3115) 3115 0 4 'P' ["fdw_handler"];
    Unsupported(3310) 3310 0 4 'P' ["tsm_handler"];
    Unsupported(3642) 3642 3644 -1 'U' ["gtsvector"];
    Unsupported(4600) 4600 0 -1 'Z' ["pg_brin_bloom_summary"];
    Unsupported(4601) 4601 0 -1 'Z' ["pg_brin_minmax_multi_summary"];
}

/// The position in [`FACTS`] of each OID. Every row that is read or written asks for the types of its columns.
static POSITIONS: [u8; FIRST_USER_OID as usize] = {
    let (mut positions, mut position) = ([u8::MAX; FIRST_USER_OID as usize], 0);
    while position < FACTS.len() {
        positions[FACTS[position].oid as usize] = position as u8;
        position += 1;
    }
    positions
};

/// The OIDs of the types above that cluster version 10 has, sorted. The list is frozen, so a new type is gated by default.
const VERSION_10: &[u32] = &[
    16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 30, 114, 600, 650, 700, 701, 705, 829, 869, 1033,
    1042, 1043, 1082, 1083, 1114, 1184, 1186, 1266, 1560, 1562, 1700, 1790, 2202, 2205, 2206, 2249, 2275,
    2276, 2277, 2278, 2279, 2281, 2283, 2776, 2950, 3500, 3614, 3615, 3734, 3769, 3802, 3831, 3838, 4072,
    4089, 4096, 4537, 4538, 5069, 5077, 5078, 5079, 5080, 15900, 15902, 15904, 15906, 15908, 15910,
];

impl Type {
    /// Whether it or its element type is a built-in type of cluster version 11.
    pub fn needs_version_11(self) -> bool {
        let facts = self.element().unwrap_or(self).facts();
        facts.is_some_and(|facts| VERSION_10.binary_search(&facts.oid).is_err())
    }

    /// The OIDs and name of an enum, composite or range type.
    pub fn identity(self) -> Option<TypeIdentity> {
        match self {
            Self::Enum(own) => Some(own.enumeration().ok()?.identity.clone()),
            Self::Composite(own) => Some(own.composite().ok()?.identity.clone()),
            _ => self.range_identity().cloned(),
        }
    }

    #[inline]
    fn range_identity(self) -> Option<&'static TypeIdentity> {
        match self {
            Self::Range(own) => Some(&own.identity),
            Self::Multirange(own) => Some(&own.multirange),
            _ => None,
        }
    }

    /// The OIDs of an enum, composite or range type and of its array type. They outlast the definition.
    #[inline]
    pub(super) fn defined_oids(self) -> Option<(u32, u32)> {
        match self {
            Self::Enum(own) | Self::Composite(own) => Some((own.id, own.array_id)),
            _ => self.range_identity().map(|identity| (identity.id, identity.array_id)),
        }
    }

    /// Its OID.
    #[inline]
    pub fn oid(self) -> u32 {
        let oids = |ty: Self| match ty.defined_oids() {
            Some(oids) => oids,
            None => ty.facts().map_or((0, 0), |facts| (facts.oid, facts.array_oid)),
        };
        if let Self::Array(element) = self { oids(*element).1 } else { oids(self).0 }
    }

    /// The built-in type with this OID. The catalog resolves user-defined types.
    pub fn of_oid(oid: u32) -> Option<Self> {
        if let Some(facts) =
            POSITIONS.get(oid as usize).and_then(|position| FACTS.get(usize::from(*position)))
        {
            return Some(facts.ty);
        }
        let plain = FACTS.iter().find_map(|facts| match oid {
            0 => None,
            _ if facts.array_oid == oid => facts.ty.array(),
            _ => None,
        });
        plain.or_else(|| {
            range::built_in().flat_map(|ty| [Some(ty), ty.array()]).flatten().find(|ty| ty.oid() == oid)
        })
    }

    /// Its array type.
    #[inline]
    pub fn array(self) -> Option<Self> {
        match self {
            Self::Enum(own) | Self::Composite(own) => Some(own.array_of(self)),
            Self::Range(own) => Some(own.element.array_of(self)),
            Self::Multirange(own) => Some(own.multirange_element.array_of(self)),
            _ => ARRAYS.iter().find(|(element, _)| *element == self).map(|(_, array)| *array),
        }
    }

    /// Its element type.
    #[inline]
    pub fn element(self) -> Option<Self> {
        match self {
            Self::Array(element) => Some(*element),
            Self::Int2Vector => Some(Self::Int2),
            Self::OidVector => Some(Self::Oid),
            _ => None,
        }
    }

    /// The size of a value in bytes, as reported to clients; -1 if it is variable.
    #[inline]
    pub fn size(self) -> i16 {
        if let Self::Enum(_) = self { 4 } else { self.facts().map_or(-1, |facts| facts.size) }
    }

    /// PostgreSQL's letter for the kind of type.
    #[inline]
    pub fn category(self) -> char {
        match self {
            Self::Array(_) => 'A',
            Self::Enum(_) => 'E',
            Self::Composite(_) if self.is_anonymous_record() => 'P',
            Self::Composite(_) => 'C',
            Self::Range(_) | Self::Multirange(_) => 'R',
            other => other.facts().map_or('U', |facts| facts.category),
        }
    }

    /// All types but arrays.
    #[inline]
    pub fn all() -> impl Iterator<Item = Self> {
        FACTS.iter().map(|facts| facts.ty).chain(range::built_in())
    }

    /// The name that the catalog has for it.
    pub fn catalog_name(self) -> String {
        match self {
            Self::Array(element) => format!("_{}", element.catalog_name()),
            Self::OneChar => "char".to_owned(),
            _ if let Some(own) = self.identity() => own.name.clone(),
            Self::Int4 => "int4".to_owned(),
            Self::Numeric => "numeric".to_owned(),
            other => other
                .facts()
                .and_then(|facts| facts.names.get(1).or(facts.names.first()))
                .map_or_else(String::new, |name| (*name).to_owned()),
        }
    }

    /// The built-in type with this name, as a statement would write it in one word.
    #[inline]
    pub fn named(name: &str) -> Option<Self> {
        if let Some(element) = name.strip_prefix('_').or_else(|| name.strip_suffix("[]")) {
            return Self::named(element).and_then(Self::array);
        }
        if name == "char" {
            return Some(Self::Char);
        }
        let plain = FACTS.iter().find(|facts| facts.names.contains(&name)).map(|facts| facts.ty);
        plain
            .filter(|ty| !ty.is_unsupported())
            .or_else(|| range::built_in().find(|ty| ty.range_identity().is_some_and(|own| own.name == name)))
    }

    /// The same among the unsupported types. They are looked up last, so that they hide no type of a user.
    pub fn unsupported_named(name: &str) -> Option<Self> {
        if let Some(element) = name.strip_prefix('_').or_else(|| name.strip_suffix("[]")) {
            return Self::unsupported_named(element).and_then(Self::array).filter(|array| array.oid() != 0);
        }
        FACTS.iter().find(|facts| facts.ty.is_unsupported() && facts.names == [name]).map(|facts| facts.ty)
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Array(element) => write!(f, "{element}[]"),
            _ if let Some(own) = self.identity() => f.write_str(&own.name),
            other => f.write_str(other.facts().map_or("unknown", |facts| facts.names[0])),
        }
    }
}
