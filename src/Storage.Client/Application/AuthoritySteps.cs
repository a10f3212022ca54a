using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Client;

/// <summary>What the holder of an identity does to follow a replacement of the cluster's authority. It learns whom to
/// trust only from a monitor under TLS, and never from a map, which an OSD may have passed on.</summary>
[Experimental(NoPromise.Id)]
public static class AuthoritySteps
{
    /// <summary>Whom a new certificate's holder has to trust; null if the first authority was never replaced.</summary>
    public static Trust? TrustOf(CertificateReply reply) =>
        reply.Authorities is { } trusted ? new Trust(trusted.Roots.ToByteArray(), trusted.Step) : null;

    /// <summary>Gives a monitor's folder the keys of all authorities that it trusts; does nothing for others.</summary>
    public static async Task FetchKeysAsync(
        IdentityFolder identity,
        Func<AdminClient> connect,
        CancellationToken cancellation
    )
    {
        if (identity.Current is not { Own.Principal.Role: EntityRole.Monitor } own)
        {
            return;
        }

        foreach (string lacking in own.Trust.Fingerprints.Where(one => !identity.HoldsKeyOf(one)))
        {
            // Monitors of release 1.3 would refuse the field.
            var request = new AuthorityGetRequest { Fingerprint = own.Trust.Step > 0 ? lacking : "" };
            using AdminClient admin = connect();
            AuthorityGetReply reply = await admin
                .AuthorityGetAsync(request, cancellationToken: cancellation)
                .ConfigureAwait(false);
            identity.Keep(Authority.AllFromPem(reply.Pem));
        }
    }

    /// <summary>Tells the monitors that a folder holds what they sent with a certificate, if they wait for that. A
    /// monitor's folder gets the keys first, so that every monitor can sign before the new authority has to.</summary>
    public static async Task ConfirmAsync(
        IdentityFolder identity,
        CertificateReply reply,
        Func<AdminClient> connect,
        CancellationToken cancellation
    )
    {
        Credentials own = identity.Current!;
        if (
            reply.Authorities is not { } trusted
            || trusted.Step <= reply.Identity.AuthorityStep
            || (own.Trust.Step, own.Issuer, own.Own.Principal.Key)
                != (trusted.Step, trusted.Issuer, reply.Identity.Keys[0])
        )
        {
            return;
        }

        await FetchKeysAsync(identity, connect, cancellation).ConfigureAwait(false);
        using AdminClient admin = connect();
        var request = new AuthorityConfirmRequest { Name = own.Own.Principal.Name, Step = trusted.Step };
        await admin.AuthorityConfirmAsync(request, cancellationToken: cancellation).ConfigureAwait(false);
    }

    /// <summary>Whether a map says that an identity has a step to follow, which a renewal does.</summary>
    internal static bool IsBehind(Credentials own, ClusterSecurity security) =>
        security.Replacement.Step is > 0 and var step
        && (
            own.Trust.Step < step
            || (own.Trust.Step == step && own.Issuer != security.Authority)
            || (
                security.Entities.GetValueOrDefault(own.Own.Principal.Name) is { } entity
                && entity.Keys[0] == own.Own.Principal.Key
                && entity.AuthorityStep < step
            )
        );
}
