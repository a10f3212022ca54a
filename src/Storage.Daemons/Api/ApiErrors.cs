using System.Text.Json;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Google.Protobuf.WellKnownTypes;
using Grpc.Core;
using Microsoft.AspNetCore.Http;
using Storage.Services;

namespace Storage.Api;

/// <summary>How a refusal reaches the caller: as a gRPC status with a <c>google.rpc.ErrorInfo</c> whose reason is the
/// stable code. The JSON mapping shows the same status as its body.</summary>
internal static class ApiErrors
{
    /// <summary>The trailer that repeats the code, for clients that do not decode a status's details.</summary>
    public const string CodeTrailer = "storage-error";

    private const string DetailsTrailer = "grpc-status-details-bin";

    // A message may quote a request, and clients refuse trailers beyond 8 KiB. It stands there twice, and escaped.
    private const int LongestMessage = 600;

    /// <summary>The types that a status may hold.</summary>
    public static TypeRegistry Details { get; } = TypeRegistry.FromMessages(Google.Rpc.ErrorInfo.Descriptor);

    /// <summary>A code as the API spells it: <c>IN_USE</c>.</summary>
    public static string NameOf(ErrorCode code) => JsonNamingPolicy.SnakeCaseUpper.ConvertName(code.ToString());

    /// <summary>The nearest status of gRPC, and the one that the JSON mapping makes of it.</summary>
    public static (StatusCode Grpc, int Http) StatusOf(ErrorCode code) =>
        code switch
        {
            ErrorCode.Invalid => (StatusCode.InvalidArgument, 400),
            ErrorCode.NotFound => (StatusCode.NotFound, 404),
            ErrorCode.Exists => (StatusCode.AlreadyExists, 409),
            ErrorCode.Conflict => (StatusCode.Aborted, 409),
            ErrorCode.Full or ErrorCode.Busy => (StatusCode.ResourceExhausted, 429),
            ErrorCode.Damaged => (StatusCode.DataLoss, 500),
            ErrorCode.Unauthenticated => (StatusCode.Unauthenticated, 401),
            ErrorCode.NotPermitted => (StatusCode.PermissionDenied, 403),
            ErrorCode.Unavailable => (StatusCode.Unavailable, 503),
            ErrorCode.Cancelled => (StatusCode.Cancelled, 408),
            ErrorCode.Internal => (StatusCode.Internal, 500),
            _ => (StatusCode.FailedPrecondition, 400),
        };

    /// <summary>What a method throws to refuse its call.</summary>
    public static RpcException ToRpc(ErrorCode code, string message)
    {
        Google.Rpc.Status status = Describe(code, message);
        return new RpcException(
            new Grpc.Core.Status((StatusCode)status.Code, status.Message),
            new Metadata { { CodeTrailer, NameOf(code) }, { DetailsTrailer, status.ToByteArray() } }
        );
    }

    /// <summary>Refuses a call that has not reached a method, in the caller's protocol.</summary>
    public static Task RefuseAsync(HttpContext call, ErrorCode code, string message)
    {
        Google.Rpc.Status status = Describe(code, message);
        HttpResponse response = call.Response;
        if (IsGrpc(call.Request))
        {
            response.ContentType = "application/grpc";
            response.Headers.GrpcStatus = status.Code.ToString();
            response.Headers.GrpcMessage = Uri.EscapeDataString(status.Message);
            response.Headers[CodeTrailer] = NameOf(code);
            response.Headers[DetailsTrailer] = Convert.ToBase64String(status.ToByteArray());
            return Task.CompletedTask;
        }

        response.StatusCode = StatusOf(code).Http;
        response.ContentType = "application/json; charset=utf-8";
        return response.WriteAsync(
            new JsonFormatter(JsonFormatter.Settings.Default.WithTypeRegistry(Details)).Format(status)
        );
    }

    /// <summary>Whether a request is gRPC's, and not one of the JSON mapping.</summary>
    public static bool IsGrpc(HttpRequest request) =>
        request.ContentType?.StartsWith("application/grpc", StringComparison.OrdinalIgnoreCase) == true;

    /// <summary>Cuts the middle out of a long text: its end says what to do.</summary>
    public static string Shorten(string text, int longest)
    {
        if (text.Length <= longest)
        {
            return text;
        }

        int head = longest / 2,
            tail = text.Length - (longest / 2);
        head -= char.IsLowSurrogate(text[head]) ? 1 : 0;
        tail += char.IsLowSurrogate(text[tail]) ? 1 : 0;
        return $"{text[..head]} ... {text[tail..]}";
    }

    private static Google.Rpc.Status Describe(ErrorCode code, string message) =>
        new()
        {
            Code = (int)StatusOf(code).Grpc,
            Message = Shorten(message, LongestMessage),
            Details = { Any.Pack(new Google.Rpc.ErrorInfo { Reason = NameOf(code), Domain = "storage" }) },
        };
}
