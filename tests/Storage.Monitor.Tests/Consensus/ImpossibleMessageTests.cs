using Storage.Wire;
using Xunit;

namespace Storage.Consensus.Tests;

/// <summary>Messages that no node can have sent change nothing.</summary>
public sealed class ImpossibleMessageTests
{
    private static readonly NodeId s_self = new(1),
        s_other = new(2);

    [Fact]
    public void ATermThatCouldNeverBeFollowedIsNotTaken()
    {
        var start = new RaftStartState(default, RaftSnapshot.Bootstrap(new RaftConfiguration([s_self, s_other])), []);
        var node = new RaftNode(new RaftOptions { Self = s_self }, start, new Random(1));
        node.Step(Heartbeat(7));
        node.Step(Heartbeat(ulong.MaxValue));
        Assert.Equal(7UL, node.Term);

        static RaftMessage Heartbeat(ulong term) =>
            new()
            {
                Kind = RaftMessageKind.Heartbeat,
                From = s_other,
                To = s_self,
                Term = term,
            };
    }

    [Theory]
    [InlineData(4UL, 2UL)] // older than the entry before it
    [InlineData(4UL, 6UL)] // newer than its leader
    [InlineData(ulong.MaxValue, 5UL)] // its index overflows
    public void AnEntryThatCannotFollowItsPredecessorIsMalformed(ulong after, ulong term)
    {
        var writer = new WireWriter();
        RaftMessageCodec.Write(
            writer,
            new RaftMessage
            {
                Kind = RaftMessageKind.Append,
                From = s_other,
                To = s_self,
                Term = 5,
                Index = after,
                LogTerm = 3,
                Entries = [new RaftEntry(after + 1, term, EntryKind.Command, "x"u8.ToArray())],
            }
        );
        Assert.Throws<MalformedDataException>(() => RaftMessageCodec.Read(writer.WrittenSpan));
    }
}
