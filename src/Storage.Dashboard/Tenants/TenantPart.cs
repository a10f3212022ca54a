using Microsoft.AspNetCore.Http.Features;

namespace Storage.Dashboard.Tenants;

/// <summary>One of a tenant's own pages, or a part of one.</summary>
public abstract class TenantPart : VisitPart
{
    internal TenantVisit Tenant => Visit.Call.Features.GetRequiredFeature<TenantVisit>();
}
