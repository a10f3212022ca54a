using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Carries to the monitors what primaries want of the map.</summary>
internal sealed partial class MonitorRequests(OsdState state, MonitorLink monitor, ProvenDeaths deaths)
    : IMonitorRequests
{
    private Epoch _upThru; // asked for

    public void RequestUpThru(Epoch want)
    {
        if (state.Map!.FindOsd(state.Id) is { } self && want > self.UpThru)
        {
            _upThru = want > _upThru ? want : _upThru;
            WireWriter body = state.Body();
            new OsdAlive(state.Id, self.UpFrom, _upThru).Encode(body);
            monitor.Ask(MessageType.OsdAlive, body.WrittenSpan);
        }
    }

    public void RequestPgTemp(PgId group, OsdId[] acting)
    {
        WireWriter body = state.Body();
        new PgTempRequest(state.Id, group, acting, state.Epoch).Encode(body);
        monitor.Ask(MessageType.PgTempRequest, body.WrittenSpan);
    }

    public void Warn(string text)
    {
        Log.Warning(state.Logger, state.Id, text);
        WireWriter body = state.Body();
        body.WriteString(text);
        monitor.Send(MessageType.OsdWarning, body.WrittenSpan);
    }

    public bool IsKnownDead(OsdId osd, Epoch upFrom) =>
        deaths.IsProven(osd, upFrom) || (state.Map?.FindOsd(osd) is { } record && record.UpFrom > upFrom);

    private static partial class Log
    {
        [LoggerMessage(43, LogLevel.Warning, "{Osd}: {Text}")]
        public static partial void Warning(ILogger logger, OsdId osd, string text);
    }
}
