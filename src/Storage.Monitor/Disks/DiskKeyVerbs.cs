using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Disks;

/// <summary>The admin methods about the keys of encrypted OSDs. No key is ever removed.</summary>
internal sealed class DiskKeyVerbs(MapLeader leader, MapState state)
{
    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<DiskKeyCreateRequest>("DiskKeyCreate", Create);
        verbs.Query<DiskKeyGetRequest>("DiskKeyGet", Get);
        verbs.Change<DiskKeys>("DiskKeyConfirm", Confirm);
    }

    private static byte[] Check(ByteString key) =>
        key.Length == DiskEncryption.KeyBytes
            ? key.ToByteArray()
            : throw IdentityRequests.Invalid($"a disk key has {DiskEncryption.KeyBytes} bytes");

    private void Create(DiskKeyCreateRequest request, AdminReplyTo reply)
    {
        byte[] key = Check(request.DiskKey);
        leader.Change(
            (draft, change) =>
            {
                var ring = new DiskKeyRing(draft.Private.Records);
                if (draft.Base.Level < FormatLevel.EncryptedDisks || !draft.Security.IsEnforced)
                {
                    return change.Refuse(
                        RefusalReason.NotAllowedNow,
                        "encrypted disks need a secure cluster, after 'storage upgrade finish'"
                    );
                }

                if (ring.Keys.Count == 0)
                {
                    ring.Keys.Add((key, false));
                    draft.Log(EventLevel.Info, draft.Author, "the monitors have made a key for encrypted disks");
                }

                return ring.Store(draft);
            },
            reply
        );
    }

    private DiskKeys Get(DiskKeyGetRequest request)
    {
        Guid? store =
            request.Store.Length == 0 ? null
            : Guid.TryParse(request.Store, out Guid given) ? given
            : throw IdentityRequests.Invalid($"'{request.Store}' is no UUID of a disk");
        return new DiskKeys
        {
            Keys =
            {
                from one in new DiskKeyRing(state.Records).Keys
                select ByteString.CopyFrom(store is null ? one.Key : DiskEncryption.PassphraseOf(one.Key, store.Value)),
            },
        };
    }

    private void Confirm(DiskKeys request, AdminReplyTo reply)
    {
        byte[][] given = [.. request.Keys.Select(Check)];
        leader.Change(
            (draft, _) =>
            {
                var ring = new DiskKeyRing(draft.Private.Records);
                HashSet<string> needed = [.. DiskEncryption.OsdsOf(draft.Base).Select(osd => osd.Fingerprint)];
                foreach (byte[] key in given)
                {
                    if (ring.Keys.FindIndex(one => one.Key.AsSpan().SequenceEqual(key)) is >= 0 and var known)
                    {
                        ring.Keys[known] = (key, true);
                    }
                    else if (needed.Contains(DiskEncryption.FingerprintOf(key)))
                    {
                        ring.Keys.Add((key, true));
                        draft.Log(EventLevel.Info, draft.Author, "the monitors have a key for encrypted disks again");
                    }
                }

                return ring.Store(draft);
            },
            reply
        );
    }
}
