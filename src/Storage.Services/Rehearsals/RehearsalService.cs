using Storage.Cluster;
using Storage.Contracts;

namespace Storage.Services;

/// <summary>Says what a change or a failure would do, and changes nothing.</summary>
public sealed class RehearsalService
{
    private const int MostNamed = 1000;
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(10);

    private readonly ServiceContext _context;
    private readonly S3Context _s3;

    internal RehearsalService(ServiceContext context, S3Context s3) => (_context, _s3) = (context, s3);

    /// <summary>Rehearses a change. The caller needs <c>cluster r</c>, and only an operator is told the names of
    /// volumes and buckets.</summary>
    /// <exception cref="ServiceException">The text is no change, or the monitors would refuse the change also when it
    /// is confirmed.</exception>
    public async Task<Rehearsal> RehearseAsync(
        RehearseRequest request,
        Caller caller,
        CancellationToken cancellation
    ) => (await ForecastAsync(request, caller, cancellation)).Result;

    /// <summary>The same, with the fate of each PG.</summary>
    public async Task<Forecast> ForecastAsync(RehearseRequest request, Caller caller, CancellationToken cancellation)
    {
        await _context.Rights.RequireAsync(
            caller,
            static (rights, _) => rights.Cluster != Access.None,
            "'cluster r'",
            cancellation
        );
        _ = ChangeScript.Split(request.Change); // refuses a hopeless text before the monitors are asked
        Rpc.Admin.ClusterFiguresReply figures = await ClusterFigureReader.ReadAsync(_context.Admin(), cancellation);
        Rpc.Admin.MonStatusReply monitors = await _context
            .Admin()
            .MonStatusAsync(new(), cancellationToken: cancellation);
        Forecast forecast = await _context.Cpu.RunAsync(() => Forecast.Make(figures, request, monitors.Quorum));
        if (caller.Principal.RightsIn(forecast.Before) is { IsOperator: true })
        {
            await Task.WhenAll(
                NameVictimsAsync(forecast, caller, cancellation),
                NameDependentsAsync(forecast, caller, cancellation)
            );
            RehearsalText.Summarize(forecast);
        }
        else
        {
            forecast.Result.Notes.Add("Volumes, buckets and guaranteed rates are not judged: that needs 'admin'.");
        }

        return forecast;
    }

    private async Task NameDependentsAsync(Forecast forecast, Caller caller, CancellationToken cancellation)
    {
        ClusterMap map = await _context.Client.WaitForMapAsync(forecast.Before.Epoch, cancellation);
        foreach (PlannedChange change in ChangeScript.PoolChangesIn(forecast.Result.Change, map))
        {
            (ServiceException? refusal, List<string> notices) = await _context.Dependents.ForeseeAsync(
                change,
                caller,
                cancellation
            );
            forecast.Result.Obstacles.Add(refusal is null ? [] : [refusal.Message]);
            forecast.Result.Notes.Add(notices.Select(notice => $"After the change, {notice}."));
        }
    }

    // A rehearsal is wanted most when the cluster is in trouble, so PGs that do not answer must not hold it up.
    private async Task NameVictimsAsync(Forecast forecast, Caller caller, CancellationToken cancellation)
    {
        Rehearsal result = forecast.Result;
        using var patience = new CancellationTokenSource(s_patience, _context.Time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, patience.Token);
        try
        {
            var finder = new HarmedVolumes(_context.Store, forecast);
            List<HarmedVolume> volumes = await finder.FindAsync(either.Token);
            result.VolumeCount = volumes.Count;
            result.Volumes.Add(volumes.OrderBy(one => (-one.LostBytes, -one.WaitingBytes)).Take(MostNamed));
            result.BrokenGuarantees.Add(await finder.JudgeGuaranteesAsync(either.Token));
            List<HarmedBucket> buckets = await _s3.RunAsync(
                caller,
                () => HarmedBuckets.FindAsync(_s3.Buckets, forecast, either.Token),
                either.Token
            );
            result.BucketCount = buckets.Count;
            result.Buckets.Add(buckets.OrderBy(one => (-one.LostBytes, -one.WaitingBytes)).Take(MostNamed));
        }
        catch (Exception e)
            when (e is IOException or OperationCanceledException && !cancellation.IsCancellationRequested)
        {
            string why = patience.IsCancellationRequested ? "their PGs did not answer in time" : e.Message;
            result.Notes.Add($"Volumes, buckets and guaranteed rates may be missing from this rehearsal: {why}.");
        }
    }
}
