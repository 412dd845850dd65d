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
    if (value == null) {
      return message;
    } else if (value instanceof Boolean bool) {
      return message.setBoolValue(bool);
    } else if (value instanceof Long || value instanceof Integer || value instanceof Short || value instanceof Byte) {
      return message.setIntValue(((Number) value).longValue());
    } else if (value instanceof Double || value instanceof Float) {
      return message.setFloatValue(((Number) value).doubleValue());
    } else if (value instanceof String || value instanceof UUID) {
      return message.setTextValue(wellFormed(value.toString()));
    } else if (value instanceof byte[] bytes) {
      return message.setBytesValue(ByteString.copyFrom(bytes));
    } else if (value instanceof BigDecimal decimal) {
      return message.setDecimalValue(decimal.toPlainString());
    } else if (value instanceof BigInteger) {
      return message.setDecimalValue(value.toString());
    } else if (value instanceof Collection<?> items) {
      return message.setArrayValue(encodeRow(items));
    } else if (value.getClass().isArray()) {
      return encode(IntStream.range(0, Array.getLength(value)).mapToObj(i -> Array.get(value, i)).toList(), message);
    } else if (value instanceof Optional<?> optional) {
      return encode(optional.orElse(null), message);
    } else if (value instanceof OptionalInt optional) {
      return optional.isPresent() ? message.setIntValue(optional.getAsInt()) : message;
    } else if (value instanceof OptionalLong optional) {
      return optional.isPresent() ? message.setIntValue(optional.getAsLong()) : message;
    } else if (value instanceof OptionalDouble optional) {
      return optional.isPresent() ? message.setFloatValue(optional.getAsDouble()) : message;
    }
    return encodeTime(value instanceof Date date ? modern(date) : value, message);
  }

  /** JDBC's dates and times are clock readings in the default time zone. */
  private static Object modern(Date value) {
    if (value instanceof java.sql.Date date) {
      return date.toLocalDate();
    }
    return value instanceof java.sql.Time time ? time.toLocalTime() : value.toInstant();
  }

  private static Value.Builder encodeTime(Object value, Value.Builder message) {
    if (value instanceof Instant instant) {
      return message.setTimestampValue(micros(instant));
    } else if (value instanceof OffsetDateTime time) {
      return message.setTimestampValue(micros(time.toInstant()));
    } else if (value instanceof ZonedDateTime time) {
      return message.setTimestampValue(micros(time.toInstant()));
    } else if (value instanceof LocalDateTime time) {
      return message.setLocalTimestampValue(micros(time.toInstant(ZoneOffset.UTC)));
    } else if (value instanceof LocalDate date) {
      return message.setDateValue(Math.toIntExact(date.toEpochDay()));
    } else if (value instanceof LocalTime time) {
      return message.setTypeOid(TIME_OID).setTextValue(time.truncatedTo(ChronoUnit.MICROS).toString());
    } else if (value instanceof OffsetTime time) {
      return message.setTypeOid(TIMETZ_OID).setTextValue(time.truncatedTo(ChronoUnit.MICROS).toString());
    } else if (value instanceof Duration duration) {
      long micros = duration.dividedBy(ChronoUnit.MICROS.getDuration());
      return message.setTypeOid(INTERVAL_OID).setTextValue(micros + " microseconds");
    } else if (value instanceof Period period) {
      return message.setTypeOid(INTERVAL_OID).setTextValue(period.toString());
    }
    throw Errors.invalid("no SQL type for a value of " + value.getClass());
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
