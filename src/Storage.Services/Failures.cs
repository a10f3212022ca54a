using Grpc.Core;
using Storage.Client;
using Storage.Cluster;
using Storage.Coding;
using Storage.S3.Protocol;
using Storage.Wire;

namespace Storage.Services;

/// <summary>Turns exceptions into messages for users.</summary>
public static class Failures
{
    /// <summary>What to add to the message if OSDs have refused somebody: their answer names nobody.</summary>
    /// <param name="failure">The failure, or one that has the refusal as its cause.</param>
    /// <param name="who">The identity that asked; null for none.</param>
    /// <param name="map">The newest map that it has.</param>
    /// <returns>A sentence with its separator, or nothing.</returns>
    public static string NameRights(Exception failure, Principal? who, ClusterMap? map) =>
        failure switch
        {
            _ when who is null || map is null => "",
            ObjectOperationException { Result: Messaging.ResultCode.NotPermitted } => who.RightsIn(map) is { } rights
                ? $". {who.Name} has '{rights}' (storage auth caps changes that)"
                : $". The identity {who.Name} was withdrawn, or has another key now",
            { InnerException: { } cause } => NameRights(cause, who, map),
            _ => "",
        };

    /// <summary>The message for a failure that users may cause or meet; null for what is a fault of the
    /// program.</summary>
    public static string? Describe(Exception e) =>
        e switch
        {
            OperatorException => e.Message,
            RpcException { StatusCode: StatusCode.Unavailable } rpc
                when rpc.Status.Detail.Contains("no quorum", StringComparison.Ordinal) =>
                $"no monitor serves requests: {rpc.Status.Detail}. Start the missing monitors with 'storage node "
                    + "start' on their nodes; 'storage mon status' says which they are.",
            RpcException { StatusCode: StatusCode.Unavailable } rpc =>
                $"no monitor serves requests: {rpc.Status.Detail}. Is the cluster running (storage daemon ls), and a "
                    + "majority of its monitors? A secure cluster hangs up on whoever has no identity. If the "
                    + "monitors that are named here were replaced, run 'storage join' with a new token on a node, or "
                    + "copy a node's list of monitors into a client's cluster.json.",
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
            ObjectOperationException { Result: Messaging.ResultCode.IoError } => $"{e.Message}. {LossText.Advice}",
            ObjectOperationException
            {
                Result: Messaging.ResultCode.NotPermitted or Messaging.ResultCode.InDoubt
            } refusal => e.Message.Replace(
                $": {refusal.Result}",
                $": {OperationResult.Describe(refusal.Result)}",
                StringComparison.Ordinal
            ),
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
