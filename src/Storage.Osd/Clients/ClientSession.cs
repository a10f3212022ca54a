using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>One client's connection. Its socket is not read while too many of its operations are under way, or
/// while the client does not take its answers.</summary>
internal sealed class ClientSession(OsdState state, ClientGate gate, MapFollower maps, IConnection connection)
    : IConnectionHandler
{
    private const long MostUntaken = 32 << 20; // bytes of answers

    private readonly Dictionary<long, (Access Whole, TenantRights? Tenant)> _access = []; // by pool
    private ClusterMap? _judgedBy;
    private bool _isOperator;
    private bool _runsOsds;
    private int _underWay;
    private long _bytes;
    private bool _hasBegun;
    private bool _isPaused;
    private bool _isCongested;
    private bool _wasRefused;
    private bool _isForProbes;
    private MapStamp _clientMap;

    public IConnection Connection => connection;

    /// <summary>Its client has sent operations on a later connection, and those on this one must have no effect.
    /// </summary>
    public bool IsSuperseded { get; set; }

    /// <summary>The oldest map that is sure to know the client's identity.</summary>
    public Epoch KnownFrom { get; } = connection.Principal.Since;

    /// <summary>Whether it is the first time that something of this client is refused, which is worth a word.</summary>
    public bool IsFirstRefusal() => !_wasRefused && (_wasRefused = true);

    /// <summary>Whether <see cref="May"/> has found that the client's map is of another history.</summary>
    public bool IsForked { get; private set; }

    /// <summary>Whether the client may do an operation. Notes in it if it is allowed only as a tenant's.</summary>
    public bool May(ClientOperation operation, PoolInfo pool, ClusterMap map)
    {
        if (_judgedBy != map)
        {
            _judgedBy = map;
            _access.Clear();
            _isOperator = connection.Principal.RightsIn(map)?.IsOperator ?? false;
            _runsOsds = connection.Principal.RightsIn(map)?.RunsOsds ?? false;
            IsForked |= map.Contradicts(_clientMap);
        }

        if (IsForked)
        {
            return false;
        }

        if (operation.IsMover)
        {
            return _runsOsds && pool.Tiering is not null;
        }

        pool = map.OwnerOf(pool);
        if (!_access.TryGetValue(pool.Id, out (Access Whole, TenantRights? Tenant) allowed))
        {
            Capabilities? rights = connection.Principal.RightsIn(map);
            allowed = rights is null ? default : (rights.In(pool), TenantRights.Of(rights, pool, map));
            _access.Add(pool.Id, allowed);
        }

        if ((allowed.Whole & (operation.IsWrite ? Access.Write : Access.Read)) == 0)
        {
            operation.Tenant = allowed.Tenant;
            return allowed.Tenant?.Allows(operation) ?? false;
        }

        string name = operation.Object.Name;
        return operation.IsWrite && name == VolumeObjects.Directory
            ? !DirectoryRules.TakesVolumeOut(operation, map.Tenants)
            : _isOperator || !OperatorObjects.Contains(name);
    }

    /// <summary>An operation of so many bytes begins.</summary>
    public void OnBegin(int bytes)
    {
        if (!_hasBegun)
        {
            _hasBegun = true;
            gate.Supersede(this);
        }

        _underWay++;
        OnGrowth(bytes);
    }

    /// <summary>An operation under way holds so many bytes more.</summary>
    public void OnGrowth(int bytes)
    {
        _bytes += bytes;
        if ((_underWay >= state.Options.OperationsPerConnection || _bytes >= gate.ShareOfBytes) && !_isPaused)
        {
            _isPaused = true;
            connection.PauseReceiving();
        }
    }

    /// <summary>An operation of so many bytes has ended.</summary>
    public void OnEnd(int bytes)
    {
        _bytes -= bytes;
        if (--_underWay <= state.Options.OperationsPerConnection / 2 && _bytes <= gate.ShareOfBytes / 2 && _isPaused)
        {
            // Not now: it may hand over messages at once, in the middle of what is being answered.
            _isPaused = false;
            state.Loop.Post(static session => ((ClientSession)session!).Resume(), this);
        }
    }

    void IConnectionHandler.OnOpened(IConnection connection) { }

    void IConnectionHandler.OnMessage(IConnection connection, in Message message)
    {
        if (!state.IsRunning)
        {
            return;
        }

        switch (message.Type)
        {
            case MessageType.Operation when !_isForProbes:
                gate.Take(this, connection, in message);
                break;
            case MessageType.LinkProbe:
                _isForProbes = true;
                gate.NoteProbes(connection);
                connection.Send(MessageType.LinkProbe, message.Body);
                break;
            case MessageType.MapClaim:
                (_clientMap, _judgedBy) = (MapClaim.Decode(message.Body).Stamp, null);
                break;
            case MessageType.MapSubscribe
                when state.Map is { } map && map.Epoch >= KnownFrom && connection.Principal.RightsIn(map) is null:
                break; // withdrawn; it stays connected to have its operations refused
            case MessageType.MapSubscribe:
                maps.Send(connection, MapSubscribe.Decode(message.Body).Have);
                break;
            default:
                throw new MalformedDataException($"message {(ushort)message.Type:x} from {connection.Peer}");
        }

        if (!_isCongested && connection.QueuedBytes > Math.Max(MostUntaken, connection.HighWatermark))
        {
            _isCongested = true;
            connection.PauseReceiving();
        }
    }

    void IConnectionHandler.OnDrained(IConnection connection)
    {
        if (_isCongested)
        {
            _isCongested = false;
            state.Loop.Post(static session => ((ClientSession)session!).Resume(), this);
        }
    }

    void IConnectionHandler.OnClosed(IConnection connection, CloseReason reason)
    {
        _isPaused = false; // nothing is left to be resumed
        gate.OnClosed(connection);
    }

    private void Resume()
    {
        if (!_isPaused && !_isCongested && connection.IsAlive)
        {
            connection.ResumeReceiving();
        }
    }
}
