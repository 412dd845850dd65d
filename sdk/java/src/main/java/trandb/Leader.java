package trandb;

import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/** The leader of an election: the value that it campaigned with, and its fencing token. */
public record Leader(byte[] value, long token) {
  /** The value, decoded as UTF-8. */
  public String text() {
    return new String(value, StandardCharsets.UTF_8);
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof Leader leader && token == leader.token && Arrays.equals(value, leader.value);
  }

  @Override
  public int hashCode() {
    return Long.hashCode(token);
  }
}
