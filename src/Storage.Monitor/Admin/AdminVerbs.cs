using Google.Protobuf;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>Takes a refusal, or <see cref="Refusal.None"/> and the reply message.</summary>
internal delegate void AdminReplyTo(Refusal refusal, IMessage? message);

/// <summary>What carrying a method out a second time would do.</summary>
internal enum AdminVerbKind
{
    /// <summary>Nothing: it only reads.</summary>
    Query,

    /// <summary>Another order to an OSD. A leader remembers those that it gave.</summary>
    Order,

    /// <summary>Another change of the map. Its answer is kept in the map, for the leaders after this one.</summary>
    Change,
}

/// <summary>A method of the admin API, as the leader carries it out.</summary>
/// <param name="Kind">What a second time would do.</param>
/// <param name="Run">Decodes the request, carries it out and answers, at once or later. Refuses by an answer, or by
/// <see cref="RefusedException"/>; throws <see cref="InvalidProtocolBufferException"/> for a malformed one.</param>
internal sealed record AdminVerb(AdminVerbKind Kind, Action<ReadOnlyMemory<byte>, AdminReplyTo> Run);

/// <summary>The methods of admin.proto by name. Each is added once, by the class that carries it out.</summary>
internal sealed class AdminVerbs
{
    private readonly Dictionary<string, AdminVerb> _verbs = new(StringComparer.Ordinal);

    /// <summary>Names of all methods, in no order.</summary>
    public IReadOnlyCollection<string> Names => _verbs.Keys;

    /// <summary>Finds a method.</summary>
    /// <returns>Null if there is none of that name.</returns>
    public AdminVerb? Find(string method) => _verbs.GetValueOrDefault(method);

    /// <summary>Adds a method that only reads.</summary>
    /// <param name="method">Its name in admin.proto.</param>
    /// <param name="answer">Makes the reply.</param>
    public void Query<TRequest>(string method, Func<TRequest, IMessage> answer)
        where TRequest : IMessage<TRequest>, new() =>
        Add<TRequest>(method, AdminVerbKind.Query, (request, reply) => reply(Refusal.None, answer(request)));

    /// <summary>Adds a method that only reads, and asks others first.</summary>
    /// <param name="method">Its name in admin.proto.</param>
    /// <param name="answer">Finds the reply.</param>
    public void Query<TRequest>(string method, Action<TRequest, AdminReplyTo> answer)
        where TRequest : IMessage<TRequest>, new() => Add(method, AdminVerbKind.Query, answer);

    /// <summary>Adds a method that an OSD carries out.</summary>
    /// <param name="method">Its name in admin.proto.</param>
    /// <param name="give">Gives the order, and answers when the OSD does.</param>
    public void Order<TRequest>(string method, Action<TRequest, AdminReplyTo> give)
        where TRequest : IMessage<TRequest>, new() => Add(method, AdminVerbKind.Order, give);

    /// <summary>Adds a method that changes the map.</summary>
    /// <param name="method">Its name in admin.proto.</param>
    /// <param name="change">Queues the change, and answers when it is committed.</param>
    public void Change<TRequest>(string method, Action<TRequest, AdminReplyTo> change)
        where TRequest : IMessage<TRequest>, new() => Add(method, AdminVerbKind.Change, change);

    private void Add<TRequest>(string method, AdminVerbKind kind, Action<TRequest, AdminReplyTo> run)
        where TRequest : IMessage<TRequest>, new()
    {
        var parser = new MessageParser<TRequest>(static () => new TRequest());
        _verbs.Add(method, new AdminVerb(kind, (body, reply) => run(parser.ParseFrom(body.Span), reply)));
    }
}
