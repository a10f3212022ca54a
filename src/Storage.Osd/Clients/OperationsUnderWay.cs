using System.Globalization;
using System.Text.Json.Nodes;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Clients' operations from arrival to answer, in order of arrival, so that the oldest are found without a
/// search. Ended ones are used again.</summary>
internal sealed class OperationsUnderWay(OsdState state, HostedGroups groups)
{
    private const int MostPooled = 1024;
    private const int MostListed = 50;
    private const string WaitsForMap = "waits for a newer map";

    private readonly Spares<ClientOperation> _spares = new(MostPooled);
    private readonly LinkedItems<ClientOperation> _operations = new();

    public int Count => _operations.Count;

    /// <summary>An operation has arrived.</summary>
    public ClientOperation Begin(
        ClientSession session,
        IConnection connection,
        in OperationRequest request,
        BufferSegment data
    )
    {
        ClientOperation operation = _spares.Take() ?? new ClientOperation();
        operation.Begin(session, connection, in request, ObjectId.Intern(request.Name, request.Hash), data, state.Now);
        _operations.Add(operation);
        return operation;
    }

    /// <summary>An operation is over; nobody may look at it any more.</summary>
    public void End(ClientOperation operation)
    {
        _operations.Remove(operation);
        operation.End();
        _spares.Return(operation);
    }

    /// <summary>How many operations have waited for longer than is usual, and what the oldest one waits for.</summary>
    public (int Count, string Slowest) FindSlow()
    {
        int count = 0;
        for (
            ClientOperation? operation = _operations.First;
            operation is not null && state.Now - operation.Arrived >= state.Options.SlowOperationAge;
            operation = operation.Next
        )
        {
            count++;
        }

        return count == 0 ? (0, "") : (count, Describe(_operations.First!));
    }

    private string Describe(ClientOperation operation)
    {
        double seconds = (state.Now - operation.Arrived).TotalSeconds;
        PgId? id = GroupOf(operation);
        string where = DescribeWait(operation, id);
        return string.Create(
            CultureInfo.InvariantCulture,
            $"{(operation.IsWrite ? "write" : "read")} of {operation.Object.Name} by client.{operation.Id.Client:x} "
                + $"for {seconds:0} s in {(id is null ? $"pool {operation.Pool}" : $"pg {id}")}: {where}"
        );
    }

    /// <summary>The oldest of those that are at least so old, as the JSON form of <c>SlowOpsReply</c> in
    /// admin.proto.</summary>
    public string ListOlderThan(TimeSpan age)
    {
        var listed = new JsonArray();
        int count = 0;
        for (
            ClientOperation? one = _operations.First;
            one is not null && state.Now - one.Arrived >= age;
            one = one.Next
        )
        {
            if (count++ < MostListed)
            {
                listed.Add(ToJson(one));
            }
        }

        return new JsonObject { ["operations"] = listed, ["total"] = count }.ToJsonString();
    }

    private JsonObject ToJson(ClientOperation operation)
    {
        PgId? id = GroupOf(operation);
        (string stage, OsdId[] disks) = operation.WaitsForWindow
            ? ("queued", [])
            : ReportOf(id)?.StageOf(operation) ?? ("map", []);
        return new JsonObject
        {
            ["osd"] = state.Id.Value,
            ["seconds"] = (state.Now - operation.Arrived).TotalSeconds,
            ["write"] = operation.IsWrite,
            ["object"] = operation.Object.Name,
            ["pgid"] = id?.ToString(),
            ["client"] = operation.Connection.Label is { } label
                ? $"{label.Name} on {label.Host}"
                : operation.Connection.Peer.ToString(),
            ["stage"] = stage,
            ["waits_for"] = new JsonArray([.. disks.Select(osd => (JsonNode)osd.Value)]),
            ["why"] = DescribeWait(operation, id),
        };
    }

    private string DescribeWait(ClientOperation operation, PgId? id) =>
        operation.WaitsForWindow
            ? "waits for earlier large writes"
            : ReportOf(id)?.DescribeWait(operation) ?? WaitsForMap;

    private PgId? GroupOf(ClientOperation operation) =>
        state.Map?.FindPool(operation.Pool) is { PgCount: > 0 } pool
            ? ClusterMap.GroupOf(pool, operation.Object.Hash)
            : null;

    private GroupReport? ReportOf(PgId? id) => id is { } known ? groups.Find(known)?.Report : null;
}
