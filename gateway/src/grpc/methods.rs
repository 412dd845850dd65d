//! Connects the methods of a generated service trait to their handlers.

/// The result of a method.
pub(super) type Reply<T> = Result<tonic::Response<T>, tonic::Status>;

/// Implements each method by the `async fn` of its name, which takes the call and the message.
///
/// It replaces `async_trait`, under whose lifetime bounds rustc caches no proof that a future is `Send`. These proofs would take
/// four fifths of the crate's type checking.
macro_rules! methods {
    ($($name:ident($request:ty) -> $response:ty;)*) => {$(
        fn $name<'s: 'f, 'f>(
            &'s self,
            request: tonic::Request<$request>,
        ) -> futures_util::future::BoxFuture<'f, Reply<$response>> {
            fn boxed(request: tonic::Request<$request>) -> futures_util::future::BoxFuture<'static, Reply<$response>> {
                let (call, message) = Call::of(request);
                Box::pin($name(call, message))
            }
            boxed(request)
        }
    )*};
}
pub(super) use methods;
