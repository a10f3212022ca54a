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
        await LoadAsync();
        await base.SetParametersAsync(ParameterView.Empty);
    }

    /// <summary>Fetches what the part shows, after its parameters are set and before it is rendered.</summary>
    protected virtual Task LoadAsync() => Task.CompletedTask;
}
