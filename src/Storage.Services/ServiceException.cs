using Grpc.Core;
using Storage.Block;
using Storage.Client;
using Storage.Coding;
using Storage.Messaging;
using Storage.S3.Protocol;
using Storage.Wire;

namespace Storage.Services;

/// <summary>An operation was refused. The message says what was wrong and what to do next.</summary>
/// <param name="code">Why, for programs.</param>
/// <param name="message">Why, for people.</param>
/// <param name="inner">The cause; null for none.</param>
public sealed class ServiceException(ErrorCode code, string message, Exception? inner = null)
    : IOException(message, inner)
{
    /// <summary>Why the operation was refused.</summary>
    public ErrorCode Code => code;

    /// <summary>Classifies what an operation has thrown, also in the layers below the services.</summary>
    /// <returns><see cref="ErrorCode.Internal"/> for what no request should be able to cause.</returns>
    public static ErrorCode CodeOf(Exception failure) =>
        failure switch
        {
            ServiceException refusal => refusal.Code,
            VolumeException refusal => CodeOf(refusal.Problem),
            ObjectOperationException refusal => CodeOf(refusal.Result),
            S3Exception refusal => CodeOfHttp(refusal.Error.Status),
            RpcException refusal => CodeOf(refusal.StatusCode),
            OperationCanceledException => ErrorCode.Cancelled,
            MalformedDataException => ErrorCode.Damaged,
            OperatorException or FormatException or ArgumentException => ErrorCode.Invalid,
            TimeoutException or ObjectDisposedException or HttpRequestException => ErrorCode.Unavailable,
            IOException => ErrorCode.Refused,
            _ => ErrorCode.Internal,
        };

    private static ErrorCode CodeOf(VolumeProblem problem) =>
        problem switch
        {
            VolumeProblem.NotFound => ErrorCode.NotFound,
            VolumeProblem.Exists => ErrorCode.Exists,
            VolumeProblem.Conflict or VolumeProblem.Lost => ErrorCode.Conflict,
            VolumeProblem.Removing => ErrorCode.Removing,
            VolumeProblem.HasSnapshots => ErrorCode.HasSnapshots,
            VolumeProblem.InUse => ErrorCode.InUse,
            VolumeProblem.Interrupted => ErrorCode.Interrupted,
            VolumeProblem.Full => ErrorCode.Full,
            VolumeProblem.Unreadable => ErrorCode.Damaged,
            _ => ErrorCode.Invalid,
        };

    private static ErrorCode CodeOf(ResultCode result) =>
        result switch
        {
            ResultCode.NotFound => ErrorCode.NotFound,
            ResultCode.NoSpace => ErrorCode.Full,
            ResultCode.NotPermitted => ErrorCode.NotPermitted,
            ResultCode.GuardFailed => ErrorCode.Conflict,
            _ => ErrorCode.Refused,
        };

    private static ErrorCode CodeOf(StatusCode status) =>
        status switch
        {
            StatusCode.InvalidArgument => ErrorCode.Invalid,
            StatusCode.NotFound => ErrorCode.NotFound,
            StatusCode.PermissionDenied or StatusCode.Unauthenticated => ErrorCode.NotPermitted,
            StatusCode.Unavailable or StatusCode.DeadlineExceeded => ErrorCode.Unavailable,
            StatusCode.Cancelled => ErrorCode.Cancelled,
            _ => ErrorCode.Refused,
        };

    private static ErrorCode CodeOfHttp(int status) =>
        status switch
        {
            400 => ErrorCode.Invalid,
            403 => ErrorCode.NotPermitted,
            404 => ErrorCode.NotFound,
            503 => ErrorCode.Unavailable,
            _ => ErrorCode.Refused,
        };
}
