using System.Runtime.CompilerServices;
using Storage.Cluster;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Security.Tls;
using Storage.Tests.Kit.Security;

namespace Storage.Cost.Bench;

/// <summary>The product's TLS on virtual time. All daemons show the certificate of one node.</summary>
/// <remarks>TLS seals what it has gathered when a pass of a real loop ends. That loop never runs by itself here: it
/// makes one pass at the end of each moment in which a connection was used.</remarks>
internal sealed class MeteredTls
{
    private readonly Meter _meter;
    private bool _isPassDue;

    public MeteredTls(Meter meter)
    {
        _meter = meter;
        using var authority = new TestAuthority();
        var context = new TlsContext(authority.Issue("node.a", "node").Current!);
        Security = authority.Security;
        var loop = new ReactorLoop(new ReactorOptions { Engine = LoopEngine.Epoll });
        loop.Stop(); // so that a pass does not wait
        Layer = new TlsLayer(loop, context, new StreamOptions { ConnectTimeout = TimeSpan.FromDays(1) });
    }

    public TlsLayer Layer { get; }

    /// <summary>What the map has to say, for OSDs to grant the node's rights.</summary>
    public ClusterSecurity Security { get; }

    public void EndPassSoon()
    {
        if (!_isPassDue)
        {
            _isPassDue = true;
            _meter.After(0, static self => ((MeteredTls)self!).EndPass(), this);
        }
    }

    [UnsafeAccessor(UnsafeAccessorKind.Method)]
    private static extern void Pass(ReactorLoop loop);

    private void EndPass()
    {
        _isPassDue = false;
        Pass(Layer.Loop);
    }
}
