using System.Security.Cryptography;
using System.Text;
using Google.Protobuf;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Monitor.Admin;

/// <summary>Stands between the admin API's callers and the monitor. The leader decides each request; what needs the
/// authority's key is then done here, so that no secret is ever in Raft or in the map. Safe for concurrent
/// use.</summary>
internal sealed class AdminGate(MonitorDaemon daemon, IdentityFolder? identity, TimeProvider time)
{
    /// <summary>Whether callers need not prove anything.</summary>
    public bool AllowsPlain => identity?.AllowsPlain != false && daemon.Map?.Security.IsEnforced != true;

    /// <summary>Answers a request.</summary>
    /// <param name="request">The request.</param>
    /// <param name="isTls">Whether it came under TLS.</param>
    /// <param name="peer">The caller's certificate, if it has shown one.</param>
    /// <param name="cancellation">The caller has left.</param>
    /// <exception cref="RefusedException">It is refused.</exception>
    public async ValueTask<ReadOnlyMemory<byte>> AnswerAsync(
        AdminRequest request,
        bool isTls,
        PeerCertificate? peer,
        CancellationToken cancellation
    )
    {
        if (!isTls && !AllowsPlain)
        {
            throw new RefusedException(
                RefusalReason.Unavailable,
                "this cluster is secure now: connect again, with an identity"
            );
        }

        // Who was away for long gets a new certificate, as long as the map has its key.
        if (request.Method is not ("AuthRenew" or "Ready") && peer?.JudgeTime(time.GetUtcNow()) is { } ended)
        {
            throw new RefusedException(RefusalReason.NotPermitted, ended);
        }

        Principal who = isTls ? peer?.Principal ?? Principal.Stranger : Principal.Anybody;
        Authority? authority = request.Method
            is "AuthCreate"
                or "AuthRenew"
                or "AuthRotate"
                or "NodeJoin"
                or "AuthorityGet"
            ? FindAuthority()
            : null;
        AdminRequest owned = isTls || authority is not null ? OwnedBy(who, request) : request;
        ReadOnlyMemory<byte> reply = await daemon.HandleAdminAsync(owned, who, cancellation);
        return request.Method switch
        {
            "NodeProbe" => await PortProbe.AnswerAsync(request.Body, reply, cancellation),
            _ when authority is null => reply,
            "AuthorityGet" => new AuthorityGetReply { Pem = authority.ToPem() }.ToByteArray(),
            _ => Sign(authority, CertificateReply.Parser.ParseFrom(reply.Span)),
        };
    }

    // Answers are kept under a request's name: nobody gets another caller's, or has another method's signed.
    private static AdminRequest OwnedBy(Principal who, AdminRequest request) =>
        request.Id == Guid.Empty
            ? request
            : request with
            {
                Id = new Guid(
                    SHA256
                        .HashData(Encoding.UTF8.GetBytes($"{request.Id} {request.Method} {who.Name} {who.Key}"))
                        .AsSpan(0, 16)
                ),
            };

    private static byte[] Sign(Authority authority, CertificateReply reply)
    {
        IdentityInfo info = reply.Identity;
        var entity = new Entity(info.Name, Capabilities.Parse(info.Allow), info.Keys)
        {
            Lifetime = TimeSpan.FromSeconds(info.LifetimeSeconds),
            Expires = info.ExpiresUnixMs,
            Addresses = info.Addresses,
        };
        reply.Certificate = ByteString.CopyFrom(authority.Issue(entity, reply.PublicKey.Span, new Epoch(reply.Epoch)));
        return reply.ToByteArray();
    }

    private Authority FindAuthority() =>
        identity?.ReadAuthority() is { } authority
        && (
            daemon.Map?.Security.Authority is not { Length: > 0 } known
            || known == Entity.FingerprintOf(authority.Certificate)
        )
            ? authority
            : throw new RefusedException(
                RefusalReason.Unavailable,
                $"mon.{daemon.Name} does not hold the authority's key"
            );
}
