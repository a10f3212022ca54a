using Google.Protobuf.WellKnownTypes;
using Storage.MappedVolumes;

namespace Storage.Csi;

/// <summary>Gives failures the status codes that the specification asks for. Callers decide by the code whether they
/// repeat a call, and whether it may have left something behind.</summary>
internal static class CsiErrors
{
    private const int LongestQuote = 200;

    // Clients refuse trailers beyond 8 KiB, and escaping makes up to nine bytes of a character.
    private const int LongestMessage = 800;

    public static RpcException Invalid(string message) => Of(StatusCode.InvalidArgument, message);

    public static RpcException NotFound(string message) => Of(StatusCode.NotFound, message);

    public static RpcException Exists(string message) => Of(StatusCode.AlreadyExists, message);

    public static RpcException Precondition(string message) => Of(StatusCode.FailedPrecondition, message);

    public static RpcException OutOfRange(string message) => Of(StatusCode.OutOfRange, message);

    /// <summary>A refusal that reaches the caller as it is.</summary>
    public static RpcException Of(StatusCode code, string message) =>
        new Refusal(new Status(code, Cut(message, LongestMessage)));

    /// <summary>Returns a field that the specification requires.</summary>
    /// <exception cref="RpcException">It is empty.</exception>
    public static string Require(string value, string field) =>
        value.Length > 0 ? value : throw Invalid($"{field} is missing");

    /// <summary>A caller's text for a message or a log: short, in quotes and on one line.</summary>
    public static string Quote(string text) => new StringValue { Value = Cut(text, LongestQuote) }.ToString();

    /// <summary>What the caller is told of a failure of any layer.</summary>
    public static RpcException Translate(Exception failure) =>
        failure as Refusal
        ?? Of(CodeOf(failure), Failures.Describe(failure) ?? "the driver has a fault, which its log describes");

    /// <summary>The status for a failure of any layer.</summary>
    public static StatusCode CodeOf(Exception failure) =>
        failure switch
        {
            Refusal refusal => refusal.StatusCode,
            RpcException { StatusCode: StatusCode.ResourceExhausted } => StatusCode.ResourceExhausted,
            MapException refusal => CodeOf(refusal.Problem),
            UnauthorizedAccessException => StatusCode.PermissionDenied,
            _ => CodeOf(ServiceException.CodeOf(failure)),
        };

    /// <summary>Whether a failure is a refusal, after which a call removes what it has begun. After the others, its
    /// caller repeats it.</summary>
    public static bool IsFinal(Exception failure) =>
        CodeOf(failure)
            is not (StatusCode.Aborted or StatusCode.Unavailable or StatusCode.Cancelled or StatusCode.Internal);

    private static StatusCode CodeOf(ErrorCode code) =>
        code switch
        {
            ErrorCode.Invalid => StatusCode.InvalidArgument,
            ErrorCode.NotFound => StatusCode.NotFound,
            ErrorCode.Exists => StatusCode.AlreadyExists,
            ErrorCode.Conflict or ErrorCode.Interrupted or ErrorCode.Removing or ErrorCode.Busy => StatusCode.Aborted,
            ErrorCode.Full => StatusCode.ResourceExhausted,
            ErrorCode.Damaged => StatusCode.DataLoss,
            ErrorCode.Unauthenticated => StatusCode.Unauthenticated,
            ErrorCode.NotPermitted => StatusCode.PermissionDenied,
            ErrorCode.Unavailable => StatusCode.Unavailable,
            ErrorCode.Cancelled => StatusCode.Cancelled,
            ErrorCode.Internal => StatusCode.Internal,
            _ => StatusCode.FailedPrecondition,
        };

    private static StatusCode CodeOf(MapProblem problem) =>
        problem switch
        {
            MapProblem.Invalid => StatusCode.InvalidArgument,
            MapProblem.Unreachable => StatusCode.Unavailable,
            MapProblem.NotMapped => StatusCode.NotFound,
            MapProblem.Conflict => StatusCode.AlreadyExists,
            MapProblem.Failed => StatusCode.Internal,
            _ => StatusCode.FailedPrecondition,
        };

    // The end of a message says what to do, so the middle goes.
    private static string Cut(string text, int longest)
    {
        if (text.Length <= longest)
        {
            return text;
        }

        int head = longest / 2;
        int tail = text.Length - head;
        head -= char.IsLowSurrogate(text[head]) ? 1 : 0;
        tail += char.IsLowSurrogate(text[tail]) ? 1 : 0;
        return $"{text[..head]} ... {text[tail..]}";
    }

    // Tells the driver's own refusals from those of the monitors, whose codes mean something else.
    private sealed class Refusal(Status status) : RpcException(status, status.Detail);
}
