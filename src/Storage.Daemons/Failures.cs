using Grpc.Core;
using Storage.Client;
using Storage.S3.Protocol;
using Storage.Wire;

namespace Storage.Daemons;

/// <summary>What failures are called when they are told to people.</summary>
internal static class Failures
{
    /// <summary>The message for a failure that users may cause or meet; null for what is a fault of the
    /// program.</summary>
    public static string? Describe(Exception e) =>
        e switch
        {
            OperatorException => e.Message,
            RpcException { StatusCode: StatusCode.Unavailable } rpc =>
                $"no monitor serves requests: {rpc.Status.Detail}. Is the cluster running (storage daemons), and a "
                    + "majority of its monitors? A secure cluster hangs up on whoever has no identity.",
            RpcException { StatusCode: StatusCode.DeadlineExceeded } rpc =>
                $"the monitors did not answer in time: {rpc.Status.Detail}. If this was a change, look with "
                    + "'storage log last' whether it was made before you repeat it; see also 'storage mon status'.",
            RpcException rpc => rpc.Status.Detail.Length > 0 ? rpc.Status.Detail : rpc.StatusCode.ToString(),
            ArgumentException { ParamName: { } parameter } => e.Message.Replace(
                $" (Parameter '{parameter}')",
                "",
                StringComparison.Ordinal
            ), // which means nothing to a user
            ObjectOperationException { Result: Messaging.ResultCode.NoSpace } =>
                $"{e.Message}. A disk is full, or the pool is at its quota: 'storage health --detail' says which.",
            ObjectOperationException
            or IOException
            or UnauthorizedAccessException
            or ArgumentException
            or InvalidOperationException
            or FormatException
            or MalformedDataException
            or System.Security.Cryptography.CryptographicException
            or TimeoutException
            or NotSupportedException
            or S3Exception => e.Message,
            // Settings from the environment are read once per process.
            TypeInitializationException { InnerException: { } inner } => Describe(inner),
            _ => null,
        };
}
