package trandb;

import java.util.List;
import java.util.Optional;

/** An {@link Event} with the transaction's change of the table's columns, as a JSON object. */
public record TableEvent(long cursor, List<Event.Change> changes, Optional<String> schema) {}
