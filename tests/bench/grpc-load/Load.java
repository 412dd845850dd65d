import com.google.protobuf.ByteString;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import java.util.Arrays;
import java.util.Collections;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.IntConsumer;
import trandb.Client;
import trandb.v1.GetRequest;
import trandb.v1.KvServiceGrpc;
import trandb.v1.PutRequest;

/** The Java load generator. measure.py describes its input and output. */
public final class Load {
  private static final int WORKERS = 64;
  private static final int KEYS = 1000;

  private Load() {}

  public static void main(String[] addresses) throws Exception {
    byte[] value = new byte[100];
    var db = Client.connect(addresses);
    var stubs = Arrays.stream(addresses)
        .map(address -> Grpc.newChannelBuilder(address, InsecureChannelCredentials.create()))
        .map(builder -> builder.disableRetry().directExecutor().build())
        .map(KvServiceGrpc::newBlockingStub).toList();
    Map<String, IntConsumer> calls = Map.of(
        "sdk-get", n -> db.get(key(n)),
        "sdk-put", n -> db.put(key(n), value),
        "stub-get", n -> stubs.get(n % stubs.size()).withDeadlineAfter(10, TimeUnit.SECONDS)
            .get(GetRequest.newBuilder().setKey(ByteString.copyFromUtf8(key(n))).build()),
        "stub-put", n -> stubs.get(n % stubs.size()).withDeadlineAfter(10, TimeUnit.SECONDS)
            .put(PutRequest.newBuilder().setKey(ByteString.copyFromUtf8(key(n)))
                .setValue(ByteString.copyFrom(value)).build()));

    var threads = Executors.newFixedThreadPool(WORKERS);
    try (db; var input = new Scanner(System.in)) {
      while (input.hasNext()) {
        System.out.println(rate(threads, calls.get(input.next()), input.nextLong()));
      }
    } finally {
      threads.shutdown();
    }
  }

  private static String key(int n) {
    return "bench/" + n % KEYS;
  }

  private static double rate(ExecutorService threads, IntConsumer call, long ms) throws Exception {
    long began = System.nanoTime();
    var count = new AtomicInteger();
    var worker = Executors.callable(() -> {
      while (System.nanoTime() - began < ms * 1_000_000) {
        call.accept(count.getAndIncrement());
      }
    });
    for (var finished : threads.invokeAll(Collections.nCopies(WORKERS, worker))) {
      finished.get();
    }
    return count.get() * 1e9 / (System.nanoTime() - began);
  }
}
