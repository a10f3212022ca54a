using System.Buffers;
using System.Globalization;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Grpc.Core;
using Microsoft.AspNetCore.Http.Features;
using Storage.Rpc.Admin;
using Storage.Security;
using GrpcStatus = Grpc.Core.Status;

namespace Storage.Monitor.Admin;

/// <summary>
/// The admin API as a gRPC service: every method that admin.proto has, whatever it is called. Messages pass as they are
/// encoded: a monitor hands most requests on to the leader and has no use for their content.
/// </summary>
internal static class AdminService
{
    private static readonly Marshaller<Encoded> s_encoded = Marshallers.Create<Encoded>(
        static (message, context) =>
        {
            context.SetPayloadLength(message.Bytes.Length);
            context.GetBufferWriter().Write(message.Bytes.Span);
            context.Complete();
        },
        static context => new Encoded(context.PayloadAsNewBuffer())
    );

    /// <summary>Makes the service.</summary>
    /// <param name="gate">Answers requests.</param>
    /// <param name="fsid">This monitor's cluster.</param>
    /// <param name="time">Paces the events that Watch sends.</param>
    public static ServerServiceDefinition Define(AdminGate gate, Guid fsid, TimeProvider time)
    {
        ServerServiceDefinition.Builder service = ServerServiceDefinition.CreateBuilder();
        foreach (MethodDescriptor method in AdminReflection.Descriptor.Services[0].Methods)
        {
            MethodType type = method.IsServerStreaming ? MethodType.ServerStreaming : MethodType.Unary;
            var raw = new Method<Encoded, Encoded>(type, method.Service.FullName, method.Name, s_encoded, s_encoded);
            _ =
                type == MethodType.Unary
                    ? service.AddMethod(raw, (request, context) => AnswerAsync(raw.Name, request, context))
                    : service.AddMethod(raw, (request, replies, context) => WatchAsync(request, replies, context));
        }

        return service.Build();

        Func<AdminRequest, CancellationToken, ValueTask<ReadOnlyMemory<byte>>> AnswererOf(ServerCallContext context)
        {
            RequireCluster(context, fsid);
            ITlsConnectionFeature? tls = context.GetHttpContext().Features.Get<ITlsConnectionFeature>();
            PeerCertificate? peer = tls?.ClientCertificate is { } shown ? PeerCertificate.Of(shown) : null;
            string from = AuditText.AddressOf(context.GetHttpContext().Connection.RemoteIpAddress);
            return (request, cancellation) =>
                gate.AnswerAsync(request with { From = from }, tls is not null, peer, cancellation);
        }

        async Task<Encoded> AnswerAsync(string method, Encoded request, ServerCallContext context)
        {
            try
            {
                var named = new AdminRequest(method, request.Bytes, IdOf(context))
                {
                    FirstSentAfter = AgeOf(context),
                    Command = CommandOf(context),
                };
                return new Encoded(await AnswererOf(context)(named, context.CancellationToken));
            }
            catch (RefusedException e)
            {
                throw new RpcException(ToStatus(e.Refusal));
            }
        }

        async Task WatchAsync(Encoded request, IServerStreamWriter<Encoded> replies, ServerCallContext context)
        {
            try
            {
                var events = new ClusterEvents(AnswererOf(context), time);
                await foreach (Event found in events.FollowAsync(request.Bytes, context.CancellationToken))
                {
                    await replies.WriteAsync(new Encoded(found.ToByteArray()), context.CancellationToken);
                }
            }
            catch (RefusedException e)
            {
                throw new RpcException(ToStatus(e.Refusal));
            }
            catch (InvalidOperationException) when (HasEnded(context))
            {
                // An event has met the end of the call, and nobody is left to read it.
            }
        }
    }

    /// <summary>What a refusal is called in gRPC.</summary>
    internal static GrpcStatus ToStatus(Refusal refusal) =>
        new(
            refusal.Reason switch
            {
                RefusalReason.InvalidRequest => StatusCode.InvalidArgument,
                RefusalReason.TimedOut => StatusCode.DeadlineExceeded,
                RefusalReason.NotFound => StatusCode.NotFound,
                RefusalReason.AlreadyExists => StatusCode.AlreadyExists,
                RefusalReason.NotPermitted => StatusCode.PermissionDenied,
                RefusalReason.LimitReached => StatusCode.ResourceExhausted,
                RefusalReason.NotAllowedNow => StatusCode.FailedPrecondition,
                RefusalReason.MapChanged => StatusCode.Aborted,
                RefusalReason.OutOfRange => StatusCode.OutOfRange,
                RefusalReason.NotSupported => StatusCode.Unimplemented,
                RefusalReason.Unavailable => StatusCode.Unavailable,
                _ => StatusCode.Unknown, // of a monitor of another release
            },
            refusal.Message
        );

    // At a deadline gRPC sets the status, then completes the response, and only then cancels the call's token.
    private static bool HasEnded(ServerCallContext context) =>
        context.Status.StatusCode == StatusCode.DeadlineExceeded || context.CancellationToken.IsCancellationRequested;

    private static void RequireCluster(ServerCallContext context, Guid fsid)
    {
        // Not RequestHeaders, which throws if another header is malformed.
        string? named = context.GetHttpContext().Request.Headers[AdminRequest.ClusterHeader];
        if (named is null)
        {
            return;
        }

        if (!Guid.TryParse(named, out Guid meant))
        {
            throw new RefusedException(RefusalReason.InvalidRequest, $"{AdminRequest.ClusterHeader} is not a UUID");
        }

        if (meant != fsid)
        {
            throw new RefusedException(
                RefusalReason.Unavailable,
                $"another cluster than {meant} answers at its monitor's address: stop that one, or use its folder"
            );
        }
    }

    private static Guid IdOf(ServerCallContext context)
    {
        try
        {
            return context.RequestHeaders.GetValueBytes(AdminRequest.IdHeader) is { } id ? new Guid(id) : default;
        }
        catch (Exception e) when (e is FormatException or ArgumentException)
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"{AdminRequest.IdHeader} is not 16 bytes in base64"
            );
        }
    }

    private static AuditEntry? CommandOf(ServerCallContext context)
    {
        try
        {
            return context.RequestHeaders.GetValueBytes(AdminRequest.CommandHeader) is { } bytes
                ? AuditEntry.Parser.ParseFrom(bytes)
                : null;
        }
        catch (Exception e) when (e is FormatException or InvalidProtocolBufferException)
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"{AdminRequest.CommandHeader} is not an AuditEntry in base64"
            );
        }
    }

    private static long? AgeOf(ServerCallContext context) =>
        (string?)context.GetHttpContext().Request.Headers[AdminRequest.ChangesHeader] is not { } text ? null
        : long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long count) ? count
        : throw new RefusedException(
            RefusalReason.InvalidRequest,
            $"{AdminRequest.ChangesHeader} is not a number; send back what a monitor's answer has under that name"
        );

    /// <summary>A message as it is sent.</summary>
    private sealed record Encoded(ReadOnlyMemory<byte> Bytes);
}
