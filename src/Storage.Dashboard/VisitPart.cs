using Microsoft.AspNetCore.Components;
using static Storage.Rpc.Admin.Monitor;

namespace Storage.Dashboard;

/// <summary>A page or a part of one. It is rendered once, when it has all that it shows.</summary>
public abstract class VisitPart : ComponentBase
{
    [Inject]
    internal Visit Visit { get; set; } = null!;

    internal MonitorClient Admin => Visit.View.Admin;

    internal CancellationToken Patience => Visit.Patience;

    /// <summary>The column by which the user has sorted, as <see cref="Sorting{T}"/> takes it.</summary>
    internal string Sort => Visit["sort"];

    /// <inheritdoc/>
    public override async Task SetParametersAsync(ParameterView parameters)
    {
        parameters.SetParameterProperties(this);
        try
        {
            await LoadAsync();
        }
        catch (OperationCanceledException e)
        {
            throw new UnansweredPartException(e);
        }

        await base.SetParametersAsync(ParameterView.Empty);
    }

    /// <summary>A time as the viewer's clock shows it.</summary>
    internal string Time(DateTimeOffset time) => Visit.Clock.Text(time);

    /// <summary>The same of milliseconds since 1970.</summary>
    internal string Time(long unixMilliseconds) => Time(DateTimeOffset.FromUnixTimeMilliseconds(unixMilliseconds));

    /// <summary>The same of a time that a service has given. Any other text stays as it is.</summary>
    internal string Time(string text) => Show.MomentOf(text) is { } time ? Time(time) : text;

    /// <summary>A sentence of the cluster, with its times as the viewer's clock shows them.</summary>
    internal string Local(string sentence) => Visit.Clock.Rewrite(sentence, DateTimeOffset.UtcNow);

    /// <summary>Fetches what the part shows, after its parameters are set and before it is rendered.</summary>
    protected virtual Task LoadAsync() => Task.CompletedTask;
}
