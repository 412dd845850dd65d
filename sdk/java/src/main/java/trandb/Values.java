package trandb;

import com.google.protobuf.ByteString;
import java.lang.reflect.Array;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.OffsetTime;
import java.time.Period;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.time.temporal.ChronoUnit;
import java.util.Collection;
import java.util.Date;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.UUID;
import java.util.stream.IntStream;
import trandb.v1.Row;
import trandb.v1.Value;

/** Conversion between Java values and SQL values. It is exact, except that times lose their nanoseconds. */
final class Values {
  private static final int TIME_OID = 1083;
  private static final int TIMETZ_OID = 1266;
  private static final int INTERVAL_OID = 1186;

  private Values() {}

  static String wellFormed(String text) {
    for (int i = 0; i < text.length(); i += Character.charCount(text.codePointAt(i))) {
      if (Character.isSurrogate(text.charAt(i)) && Character.isBmpCodePoint(text.codePointAt(i))) {
        throw Errors.invalid("text with a lone surrogate has no UTF-8 form");
      }
    }
    return text;
  }

  static byte[] utf8(String text) {
    return wellFormed(text).getBytes(StandardCharsets.UTF_8);
  }

  static Row encodeRow(Collection<?> values) {
    var row = Row.newBuilder();
    for (Object value : values) {
      try {
        row.addValues(encode(value, Value.newBuilder()));
      } catch (ArithmeticException overflow) {
        throw Errors.invalid("out of range: " + value);
      }
    }
    return row.build();
  }

  static List<Object> decodeRow(Row row) {
    return row.getValuesList().stream().map(Values::decode).toList();
  }

  private static Value.Builder encode(Object value, Value.Builder message) {
    return switch (value) {
      case null -> message;
      case Boolean bool -> message.setBoolValue(bool);
      case Long _, Integer _, Short _, Byte _ -> message.setIntValue(((Number) value).longValue());
      case Double _, Float _ -> message.setFloatValue(((Number) value).doubleValue());
      case String _, UUID _ -> message.setTextValue(wellFormed(value.toString()));
      case byte[] bytes -> message.setBytesValue(ByteString.copyFrom(bytes));
      case BigDecimal decimal -> message.setDecimalValue(decimal.toPlainString());
      case BigInteger integer -> message.setDecimalValue(integer.toString());
      case Collection<?> items -> message.setArrayValue(encodeRow(items));
      case Object array when array.getClass().isArray() ->
          encode(IntStream.range(0, Array.getLength(array)).mapToObj(i -> Array.get(array, i)).toList(), message);
      case Optional<?> optional -> encode(optional.orElse(null), message);
      case OptionalInt optional -> optional.isPresent() ? message.setIntValue(optional.getAsInt()) : message;
      case OptionalLong optional -> optional.isPresent() ? message.setIntValue(optional.getAsLong()) : message;
      case OptionalDouble optional -> optional.isPresent() ? message.setFloatValue(optional.getAsDouble()) : message;
      case Date date -> encodeTime(modern(date), message);
      default -> encodeTime(value, message);
    };
  }

  /** JDBC's dates and times are clock readings in the default time zone. */
  private static Object modern(Date value) {
    if (value instanceof java.sql.Date date) {
      return date.toLocalDate();
    }
    return value instanceof java.sql.Time time ? time.toLocalTime() : value.toInstant();
  }

  private static Value.Builder encodeTime(Object value, Value.Builder message) {
    return switch (value) {
      case Instant instant -> message.setTimestampValue(micros(instant));
      case OffsetDateTime time -> message.setTimestampValue(micros(time.toInstant()));
      case ZonedDateTime time -> message.setTimestampValue(micros(time.toInstant()));
      case LocalDateTime time -> message.setLocalTimestampValue(micros(time.toInstant(ZoneOffset.UTC)));
      case LocalDate date -> message.setDateValue(Math.toIntExact(date.toEpochDay()));
      case LocalTime time -> message.setTypeOid(TIME_OID).setTextValue(time.truncatedTo(ChronoUnit.MICROS).toString());
      case OffsetTime time ->
          message.setTypeOid(TIMETZ_OID).setTextValue(time.truncatedTo(ChronoUnit.MICROS).toString());
      case Duration duration ->
          message.setTypeOid(INTERVAL_OID)
              .setTextValue(duration.dividedBy(ChronoUnit.MICROS.getDuration()) + " microseconds");
      case Period period -> message.setTypeOid(INTERVAL_OID).setTextValue(period.toString());
      default -> throw Errors.invalid("no SQL type for a value of " + value.getClass());
    };
  }

  private static Object decode(Value value) {
    return switch (value.getKindCase()) {
      case BOOL_VALUE -> value.getBoolValue();
      case INT_VALUE -> value.getIntValue();
      case FLOAT_VALUE -> value.getFloatValue();
      case TEXT_VALUE -> value.getTextValue();
      case BYTES_VALUE -> value.getBytesValue().toByteArray();
      case DECIMAL_VALUE -> decimal(value.getDecimalValue());
      case TIMESTAMP_VALUE -> instant(value.getTimestampValue());
      case LOCAL_TIMESTAMP_VALUE -> LocalDateTime.ofInstant(instant(value.getLocalTimestampValue()), ZoneOffset.UTC);
      case DATE_VALUE -> LocalDate.ofEpochDay(value.getDateValue());
      case ARRAY_VALUE -> decodeRow(value.getArrayValue());
      case KIND_NOT_SET -> null;
    };
  }

  private static Number decimal(String text) {
    return text.equals("NaN") || text.endsWith("Infinity") ? Double.valueOf(text) : new BigDecimal(text);
  }

  private static Instant instant(long micros) {
    return Instant.EPOCH.plus(micros, ChronoUnit.MICROS);
  }

  private static long micros(Instant instant) {
    return Math.addExact(Math.multiplyExact(instant.getEpochSecond(), 1_000_000), instant.getNano() / 1000);
  }
}
