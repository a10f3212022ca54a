using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Carries out what operators order or ask through a monitor.</summary>
internal sealed class MonitorOrders(
    OsdState state,
    HostedGroups groups,
    ScrubTurns scrubs,
    StoreScrubs storeScrubs,
    StatisticsReports reports,
    OperationsUnderWay operations,
    TierPolicy tiers
)
{
    /// <summary>Answers a question about a PG.</summary>
    public void AnswerQuery(IConnection connection, ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(1, "PG query");
        ulong request = reader.ReadUInt64();
        var id = new PgId(reader.ReadInt64(), reader.ReadUInt32());
        string? json = groups.Find(id)?.Report.ToJson();
        Answer(connection, MessageType.PgQueryReply, request, json is not null, json ?? "");
    }

    /// <summary>Carries out an order.</summary>
    public void AnswerCommand(IConnection connection, ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(1, "PG command");
        ulong request = reader.ReadUInt64();
        var id = new PgId(reader.ReadInt64(), reader.ReadUInt32());
        var command = (PgCommand)reader.ReadByte();
        int argument = reader.ReadInt32();
        bool done = TryCarryOut(id, command, argument, out string text);
        Answer(connection, MessageType.PgCommandReply, request, done, text);
    }

    /// <summary>Carries out an order.</summary>
    /// <param name="id">The PG, if the order is for one.</param>
    /// <param name="command">The order.</param>
    /// <param name="argument">Its argument; what it means is the order's.</param>
    /// <param name="text">What was done, or why nothing was.</param>
    /// <returns>Whether it was done.</returns>
    public bool TryCarryOut(PgId id, PgCommand command, int argument, out string text)
    {
        if (command == PgCommand.ClearErrors)
        {
            ClearErrors();
            text = $"{state.Id} counts its read errors from now on";
            return true;
        }

        if (command == PgCommand.ListOperations)
        {
            text = operations.ListOlderThan(TimeSpan.FromMilliseconds(argument));
            return true;
        }

        if (command == PgCommand.Identify)
        {
            state.Options.Blink?.Invoke(TimeSpan.FromSeconds(argument));
            text = state.Options.Blink is null ? $"{state.Id} has no disk that could blink" : state.Options.Device;
            return state.Options.Blink is not null;
        }

        if (command == PgCommand.ScrubStore)
        {
            text = storeScrubs.Request(anew: argument != 0) ? StoreFaults.Verdict(storeScrubs.Damage) : "";
            return true;
        }

        if (command == PgCommand.ListMetrics)
        {
            text = state.Counters.All.ToJson();
            return true;
        }

        if (groups.Find(id) is not { IsPrimary: true } group)
        {
            text = $"{state.Id} is not the primary of pg {id}";
            return false;
        }

        switch (command)
        {
            case PgCommand.Scrub:
                text = $"{state.Id} scrubs pg {id}";
                return scrubs.Request(id, deep: false, repair: false, OsdId.None);
            case PgCommand.DeepScrub:
                text = $"{state.Id} deep-scrubs pg {id}";
                return scrubs.Request(id, deep: true, repair: false, OsdId.None);
            case PgCommand.Repair:
                text = $"{state.Id} repairs pg {id}";
                return scrubs.Request(
                    id,
                    deep: true,
                    repair: true,
                    trusted: argument >= 0 ? new OsdId(argument) : OsdId.None
                );
            case PgCommand.ListInconsistent:
                text = group.Report.ListInconsistent();
                return true;
            case PgCommand.DeleteUnfound when group.State.Unfound.Count == 0 && tiers.TryEndDisputes(id):
                text = $"pg {id} drops the copies that clients do not find, and its drain goes on";
                return true;
            case PgCommand.RevertUnfound or PgCommand.DeleteUnfound:
                return group.TryGiveUpUnfound(command == PgCommand.RevertUnfound, out text);
            case PgCommand.EndInventory:
                return group.LostLog.TryClose(new Epoch(unchecked((uint)argument)), out text);
            default:
                text = $"{state.Id} knows no command {(byte)command}";
                return false;
        }
    }

    private void Answer(IConnection connection, MessageType type, ulong request, bool done, string text)
    {
        WireWriter body = state.Body();
        body.WriteByte(1);
        body.WriteUInt64(request);
        body.WriteBoolean(done);
        body.WriteString(text);
        connection.Send(type, body.WrittenSpan);
    }

    // Counts read errors from now on, and those that are still not repaired.
    private void ClearErrors()
    {
        long open = 0;
        foreach (PlacementGroup group in groups.All)
        {
            open += group.State.Damaged.Count;
        }

        state.Counters.ReadErrors = open;
        state.Counters.RepairedErrors = 0;
        reports.OnChange();
    }
}
