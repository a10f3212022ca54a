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

    public override async Task SetParametersAsync(ParameterView parameters)
    {
        parameters.SetParameterProperties(this);
        await LoadAsync();
        await base.SetParametersAsync(ParameterView.Empty);
    }

    protected virtual Task LoadAsync() => Task.CompletedTask;
}
