import jakarta.persistence.*;
import java.io.StringWriter;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.*;
import org.hibernate.SessionFactory;
import org.hibernate.annotations.JdbcTypeCode;
import org.hibernate.cfg.Configuration;
import org.hibernate.type.SqlTypes;

public class HibernateShop {
    public enum State { NEW, PAID }

    @Entity(name = "Customer")
    public static class Customer {
        @Id @GeneratedValue(strategy = GenerationType.IDENTITY) Long id;
        @Column(unique = true, length = 80) String name;
        @JdbcTypeCode(SqlTypes.ARRAY) Integer[] scores;
        @ElementCollection Set<String> tags = new HashSet<>();
        @Lob String notes;
        @Lob byte[] photo;
    }

    @Entity(name = "Purchase")
    @Inheritance(strategy = InheritanceType.JOINED)
    @Table(indexes = @Index(columnList = "placed DESC"))
    public static class Purchase {
        @Id @GeneratedValue Long id;
        @Version int version;
        @ManyToOne(optional = false) Customer customer;
        @Enumerated(EnumType.STRING) State state = State.NEW;
        @Column(precision = 8, scale = 2) BigDecimal total;
        Instant placed = Instant.now();
    }

    @Entity(name = "Gift")
    public static class Gift extends Purchase {
        UUID voucher = UUID.randomUUID();
    }

    static void expect(Object expected, Object found) {
        if (!Objects.deepEquals(expected, found)) throw new AssertionError("expected " + expected + ", found " + found);
    }

    static Configuration configuration() {
        return new Configuration()
            .addAnnotatedClass(Customer.class).addAnnotatedClass(Purchase.class).addAnnotatedClass(Gift.class)
            .setProperty("hibernate.connection.url", System.getenv("JDBC_URL"))
            .setProperty("hibernate.hbm2ddl.halt_on_error", "true")
            .setProperty("hibernate.jdbc.batch_size", "25");
    }

    static String pendingChanges() {
        var script = new StringWriter();
        var settings = configuration()
            .setProperty("jakarta.persistence.schema-generation.scripts.action", "update")
            .setProperty("hibernate.schema_update.unique_constraint_strategy", "RECREATE_QUIETLY");
        settings.getProperties().put("jakarta.persistence.schema-generation.scripts.create-target", script);
        settings.buildSessionFactory().close();
        return script.toString();
    }

    static byte[] photo() {
        var bytes = new byte[100_000];
        new Random(1).nextBytes(bytes);
        return bytes;
    }

    static void fill(SessionFactory factory) {
        factory.inTransaction(session -> {
            var customer = new Customer();
            customer.name = "Ada";
            customer.scores = new Integer[] {1, 2};
            customer.tags.add("early");
            customer.notes = "né ".repeat(3000);
            customer.photo = photo();
            session.persist(customer);
            for (int n = 1; n <= 60; n++) {
                var purchase = n > 50 ? new Gift() : new Purchase();
                purchase.customer = customer;
                purchase.total = BigDecimal.valueOf(n);
                session.persist(purchase);
            }
        });
    }

    static void use(SessionFactory factory) {
        factory.inTransaction(session -> {
            var customer = session.find(Customer.class, 1L, LockModeType.PESSIMISTIC_WRITE);
            expect(photo(), customer.photo);
            expect("né ".repeat(3000), customer.notes);
            expect(new Integer[] {1, 2}, customer.scores);
            customer.notes = "short";
            var page = session.createQuery("from Purchase p where 'early' member of p.customer.tags order by total", Purchase.class);
            page.setFirstResult(48).setMaxResults(4).list().forEach(purchase -> purchase.state = State.PAID);
        });
        factory.inTransaction(session -> {
            expect("short", session.find(Customer.class, 1L).notes);
            expect(8, session.createMutationQuery("delete from Gift where state = NEW").executeUpdate());
            expect(2, session.createMutationQuery("update Gift set total = total * 2, voucher = null").executeUpdate());
            var sum = session.createQuery("select sum(total) from Purchase where version = 1", BigDecimal.class);
            expect(new BigDecimal("305.00"), sum.getSingleResult());
        });
    }

    public static void main(String[] args) {
        Thread.currentThread().setContextClassLoader(HibernateShop.class.getClassLoader());
        boolean migrates = args[0].equals("migrate");
        var changes = pendingChanges();
        if (changes.isEmpty() == migrates) throw new AssertionError("unexpected schema changes: " + changes);
        try (var factory = configuration().setProperty("hibernate.hbm2ddl.auto", migrates ? "update" : "validate").buildSessionFactory()) {
            if (migrates) fill(factory);
            else use(factory);
        }
    }
}
