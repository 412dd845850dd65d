import static library.Tables.AUTHORS;
import static library.Tables.BOOKS;
import static org.jooq.impl.DSL.multiset;
import static org.jooq.impl.DSL.select;

import java.math.BigDecimal;
import java.util.List;
import library.Routines;
import library.Sequences;
import library.enums.Genre;
import org.jooq.impl.DSL;

/** Uses the classes that jOOQ has generated from library.sql. */
public class JooqLibrary {
    public static void main(String[] args) {
        try (var sql = DSL.using(System.getenv("JDBC_URL"))) {
            var book = sql.newRecord(BOOKS);
            book.setAuthorId(2);
            book.setTitle("Odes");
            book.setGenre(Genre.poetry);
            book.setTags(new String[] {"short"});
            book.store();
            expect(3L, book.getId());
            book.setPrice(Routines.discounted(sql.configuration(), BigDecimal.TEN, 25));
            sql.transaction(outer -> outer.dsl().transaction(inner -> inner.dsl().executeUpdate(book)));
            expect(0, sql.insertInto(AUTHORS, AUTHORS.NAME).values("Keats").onDuplicateKeyIgnore().execute());

            var prices = multiset(select(BOOKS.PRICE).from(BOOKS).where(BOOKS.AUTHOR_ID.eq(AUTHORS.ID)).orderBy(BOOKS.ID));
            var keats = sql.select(prices).from(AUTHORS).where(AUTHORS.NAME.eq("Keats")).fetchSingle().value1();
            expect(List.of(5.0, 7.5), keats.map(row -> row.value1().doubleValue()));
            expect(2, sql.fetchCount(BOOKS, BOOKS.authors().NAME.likeIgnoreCase("k%")));
            expect(10L, sql.nextval(Sequences.SHELVES));
            expect(1, sql.meta().filterSchemas(schema -> schema.getName().equals("public")).getTables("books").get(0).getReferences().size());
        }
    }

    static void expect(Object expected, Object actual) {
        if (!expected.equals(actual)) {
            throw new AssertionError("expected " + expected + ", got " + actual);
        }
    }
}
