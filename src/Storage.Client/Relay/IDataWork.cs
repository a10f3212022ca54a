using System.Diagnostics.CodeAnalysis;
using Storage.Invariants;

namespace Storage.Client;

/// <summary>A computation on an operation's data, such as encryption, which the loop does that carries the operation
/// out. Nobody else touches what it uses until the operation has ended.</summary>
[Experimental(NoPromise.Id)]
public interface IDataWork
{
    /// <summary>Fills the operation's buffers. It is called before each sending, on any loop.</summary>
    void BeforeSending();

    /// <summary>Works on an answer, which it must not keep. Only helpers call it: without one, the caller can do the
    /// same when it has the answer.</summary>
    void AfterAnswer(OperationResult answer);
}
