package trandb;

import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ChannelCredentials;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptor;
import io.grpc.ForwardingClientCall;
import io.grpc.Grpc;
import io.grpc.LoadBalancerRegistry;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.NameResolverRegistry;
import io.grpc.internal.DnsNameResolverProvider;
import io.grpc.internal.PickFirstLoadBalancerProvider;

/** Creates channels whose calls carry the credentials and the cluster's ID. */
final class Dialer implements ClientInterceptor {
  private static final Metadata.Key<String> AUTHORIZATION =
      Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER);
  private static final Metadata.Key<String> CLUSTER =
      Metadata.Key.of("trandb-cluster", Metadata.ASCII_STRING_MARSHALLER);

  // Several of gRPC's jars list providers in files of the same name, of which a shaded jar keeps only one.
  static {
    var resolvers = NameResolverRegistry.getDefaultRegistry();
    if (resolvers.getProviderForScheme("dns") == null) {
      resolvers.register(new DnsNameResolverProvider());
    }
    var balancers = LoadBalancerRegistry.getDefaultRegistry();
    if (balancers.getProvider("pick_first") == null) {
      balancers.register(new PickFirstLoadBalancerProvider());
    }
  }

  /** Null until a cluster has been chosen. */
  volatile String clusterId;
  private final ChannelCredentials credentials;
  private final String authorization;

  Dialer(Options options) {
    credentials = options.credentials();
    authorization = options.authorization;
  }

  ManagedChannel dial(String address) {
    return Grpc.newChannelBuilder("dns:///" + address, credentials)
        .disableRetry()
        .disableServiceConfigLookUp()
        .proxyDetector(target -> null)
        .maxInboundMessageSize(256 << 20)
        .directExecutor()
        .intercept(this)
        .build();
  }

  @Override
  public <Q, R> ClientCall<Q, R> interceptCall(MethodDescriptor<Q, R> method, CallOptions options, Channel next) {
    return new ForwardingClientCall.SimpleForwardingClientCall<>(next.newCall(method, options)) {
      @Override
      public void start(Listener<R> listener, Metadata headers) {
        if (authorization != null) {
          headers.put(AUTHORIZATION, authorization);
        }
        if (clusterId != null) {
          headers.put(CLUSTER, clusterId);
        }
        super.start(listener, headers);
      }
    };
  }
}
