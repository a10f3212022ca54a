using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using static Storage.Monitor.Admin.IdentityRequests;

namespace Storage.Monitor.Admin;

/// <summary>The admin request by which a node gives its OSDs and gateways identities of their own. The leader chooses
/// name, rights and addresses, so a node can give no more than it has.</summary>
internal sealed class DaemonVerbs(MapLeader leader)
{
    public void AddTo(AdminVerbs verbs) => verbs.Change<DaemonCertifyRequest>("DaemonCertify", (request, reply) =>
        {
            (string Name, ByteString Key) chosen = ("", ByteString.Empty);
            leader.Change(
                reply,
                draft => Certify(draft, request, out chosen),
                (epoch, security) => CertificateOf(chosen.Name, chosen.Key)(epoch, security)
            );
        });

    private static (ClusterSecurity, string) Certify(
        MapDraft draft,
        DaemonCertifyRequest request,
        out (string Name, ByteString Key) chosen
    )
    {
        if (draft.Base.Level < FormatLevel.DaemonIdentities || !draft.Security.IsEnforced)
        {
            throw new RefusedException(
                RefusalReason.NotSupported,
                "daemons get identities of their own in a secure cluster, after 'storage upgrade finish'"
            );
        }

        Entity node = Find(draft.Security, request.Node);
        string name = node.Rights.IsNode ? NameOf(draft, request) : throw Invalid($"{node.Name} is no node");
        Entity? known = draft.Security.Entities.GetValueOrDefault(name);
        RefuseFormerStore(draft, request);
        RefuseTaken(draft, request, known);
        if (known?.Node == node.Name && known.Keys[0] == Entity.FingerprintOf(request.HeldKey.Span))
        {
            chosen = (name, request.HeldKey);
            return (draft.Certify(known with { Addresses = node.Addresses }), "");
        }

        chosen = (name, request.PublicKey);
        Capabilities rights = Capabilities.Parse(request.Role == "osd" ? "osd" : "gateway");
        var daemon = new Entity(name, rights, [FingerprintOf(request.PublicKey)])
        {
            Node = node.Name,
            Addresses = node.Addresses,
            Lifetime = node.Lifetime,
        };
        return (draft.Certify(daemon), $"{name} on {node.Name} has an identity of its own");
    }

    private static string NameOf(MapDraft draft, DaemonCertifyRequest request) =>
        request.Role switch
        {
            "nbd" or "s3" => DaemonNames.OfGateway(request.Role, request.Node),
            "osd" when request.Osd >= 0 && draft.FindOsd(new OsdId(request.Osd)) is not null => DaemonNames.OfOsd(
                (ulong)request.Osd
            ),
            "osd" => throw new RefusedException(RefusalReason.NotFound, $"there is no osd.{request.Osd}"),
            _ => throw Invalid("a daemon's role is osd, nbd or s3"),
        };

    // It would take the identity from the OSD that has its number now.
    private static void RefuseFormerStore(MapDraft draft, DaemonCertifyRequest request)
    {
        if (
            request.Role == "osd"
            && Guid.TryParse(request.Store, out Guid store)
            && draft.FindOsd(new OsdId(request.Osd))!.Uuid != store
        )
        {
            throw new RefusedException(
                RefusalReason.AlreadyExists,
                $"osd.{request.Osd} is another disk now, so this one was purged or replaced, and cannot join: run "
                    + $"'storage osd deactivate {request.Osd}' on this node, and 'storage osd add DEVICE --wipe' to "
                    + "use the disk again"
            );
        }
    }

    private static void RefuseTaken(MapDraft draft, DaemonCertifyRequest request, Entity? known)
    {
        string? wrong =
            known is null || known.Node == request.Node ? null
            : !known.Rights.IsDaemon
                ? $"a client has the name {known.Name}, which this daemon needs: give that client a new identity, and "
                    + $"run 'storage auth rm {known.Name}'"
            : request.Role == "osd" && draft.FindOsd(new OsdId(request.Osd))!.IsUp
                ? $"{known.Name} is up on {known.Node}: stop it there first"
            : null;
        if (wrong is not null)
        {
            throw new RefusedException(RefusalReason.AlreadyExists, wrong);
        }
    }
}
