using Storage.Cluster;

namespace Storage.Client;

// In a stretched cluster a read is first offered to the copy at the client's own site; whatever goes wrong, it then
// goes to the primary. It keeps its place among the client's writes to the same object.
public sealed partial class ObjectClient
{
    private const int Slots = 1024;

    // By the end of the object's hash: writes under way, and reads that have not gone to their primary.
    private readonly (int Writes, int NearReads)[] _underWay = new (int, int)[Slots];

    private OsdSession ChooseSession(PendingOperation operation, OsdSession primary)
    {
        ref (int Writes, int NearReads) slot = ref _underWay[operation.Hash % Slots];
        if (operation.Operation!.IsWrite)
        {
            slot.Writes += operation.IsCounted ? 0 : 1;
            operation.IsCounted = true;
            if (slot.NearReads > 0)
            {
                RecallReadsBefore(operation, primary);
            }
        }
        else if (operation.Attempt > 0)
        {
            Uncount(operation);
        }
        else if (slot.Writes == 0 && FindNear(operation) is { CanSend: true } near && near != primary)
        {
            slot.NearReads++;
            operation.IsCounted = true;
            return near;
        }

        return primary;
    }

    private OsdSession? FindNear(PendingOperation read) =>
        _map!.Stretch is { } stretch
        && _options.Location is { } here
        && stretch.SiteOf(here) is { } site
        && read.Operation!.ReadLength > 0
        && read.Context.ReadSnapshot is null or ObjectId.NoSnapshot
            ? SessionFor(stretch.FirstAt(site, _map.Locate(read.Lane!.Group).Acting))
            : null;

    private void RecallReadsBefore(PendingOperation write, OsdSession primary)
    {
        for (PendingOperation read = _issued.First!; read != write; read = read.Next!)
        {
            if (read is { IsNear: true, SentOn: not null } && read.Hash == write.Hash && read.Lane == write.Lane)
            {
                MarkUnsent(read);
                Uncount(read);
                Send(read, primary);
            }
        }
    }

    private void Uncount(PendingOperation operation)
    {
        if (operation.IsCounted)
        {
            ref (int Writes, int NearReads) slot = ref _underWay[operation.Hash % Slots];
            (operation.IsNear ? ref slot.NearReads : ref slot.Writes)--;
            operation.IsCounted = false;
        }
    }
}
