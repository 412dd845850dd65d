import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetTime;
import java.time.Period;
import java.time.ZonedDateTime;
import java.util.Arrays;
import java.util.Date;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Set;
import trandb.Client;

/** Run by the conformance suite, with a node's address. */
public class Values {
  private record Case(String expression, Object parameter, Object expected) {}

  private static final List<Case> CASES = List.of(
      new Case("7 / $1", 2.0, 3.5),
      new Case("$1 - interval '1 day' < now()", Instant.now(), true),
      new Case("$1 - interval '2 days' < now()", LocalDateTime.now(), true),
      new Case("$1", Instant.ofEpochSecond(0, -1), Instant.ofEpochSecond(0, -1000)),
      new Case("$1", ZonedDateTime.parse("1970-01-01T01:00+01:00[Europe/Berlin]"), Instant.EPOCH),
      new Case("$1", new Date(5), Instant.ofEpochMilli(5)),
      new Case("$1", java.sql.Timestamp.from(Instant.ofEpochSecond(1, 1001)), Instant.ofEpochSecond(1, 1000)),
      new Case("$1", java.sql.Date.valueOf("2024-03-10"), LocalDate.of(2024, 3, 10)),
      new Case("$1", java.sql.Time.valueOf("10:00:00"), "10:00:00"),
      new Case("$1", LocalTime.MAX, "23:59:59.999999"),
      new Case("$1", OffsetTime.parse("10:00Z"), "10:00:00+00"),
      new Case("date '2024-03-10' - $1", Duration.ofHours(36), LocalDateTime.of(2024, 3, 8, 12, 0)),
      new Case("$1", Period.of(1, 0, -2), "1 year -2 days"),
      new Case("$1", Optional.of("a"), "a"),
      new Case("$1", Optional.empty(), null),
      new Case("$1", List.of(OptionalInt.of(1), OptionalLong.empty()), Arrays.asList(1L, null)),
      new Case("7 / $1", OptionalDouble.of(2), 3.5),
      new Case("$1", new int[] {1, 2}, List.of(1L, 2L)),
      new Case("$1::time[]", Set.of("10:00"), List.of("10:00:00")));

  public static void main(String[] addresses) {
    try (Client db = Client.connect(addresses)) {
      Client patient = db.withTimeout(Duration.ofMinutes(1));
      for (Case test : CASES) {
        Object actual = patient.execute("select " + test.expression(), test.parameter()).rows().get(0).get(0);
        if (!Objects.equals(actual, test.expected())) {
          throw new AssertionError(test + " gives " + actual);
        }
      }
    }
  }
}
