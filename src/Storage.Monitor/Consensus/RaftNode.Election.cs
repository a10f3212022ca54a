namespace Storage.Consensus;

// Elections: pre-vote, vote, and the hand-over of leadership.
public sealed partial class RaftNode
{
    private const int ReluctanceFactor = 3;

    private readonly SortedList<NodeId, bool> _votes = [];

    /// <summary>While this is set, the node neither votes nor campaigns.</summary>
    public bool Abstains { get; set; }

    /// <summary>While this is set, the node campaigns only after the others have had their turn.</summary>
    public bool IsReluctant { get; set; }

    /// <summary>An entry that the host knows to be committed. The node votes for no log that lacks it, not even for
    /// its own. Such a log could only win if a disk has forgotten a promise.</summary>
    public LogPosition CommittedElsewhere { get; set; }

    /// <summary>Whether this node's log lacks <see cref="CommittedElsewhere"/>.</summary>
    public bool IsBehind => LacksCommitted(_log.LastIndex, _log.LastTerm);

    /// <summary>Tells a node that <see cref="Abstains"/> of another member's term. It may have voted in that term and
    /// forgotten it, so it gives no further vote there.</summary>
    /// <param name="term">The term.</param>
    public void ForfeitVote(ulong term)
    {
        if (!Abstains || term == 0 || term < _term || term - _term > MostTermsAhead)
        {
            return;
        }

        if (term > _term)
        {
            BecomeFollower(term, NodeId.None);
        }

        _vote = _vote.IsNone ? Self : _vote;
    }

    /// <summary>Starts an election at once instead of after a timeout, for the first start of a group or by an
    /// operator's order.</summary>
    public void Campaign()
    {
        if (_role != RaftRole.Leader && Configuration.IsVoter(Self))
        {
            Campaign(preVote: true, transfer: false);
        }
    }

    private bool LacksCommitted(ulong lastIndex, ulong lastTerm) =>
        lastIndex < CommittedElsewhere.Index || lastTerm < CommittedElsewhere.Term;

    private void Campaign(bool preVote, bool transfer)
    {
        if (Abstains || IsBehind)
        {
            BecomeFollower(_term, NodeId.None);
            return;
        }

        if (preVote)
        {
            // Neither term nor vote move: a node that cannot win must not disturb those who can.
            _votes.Clear();
            _role = RaftRole.PreCandidate;
            _leader = NodeId.None;
            _electionElapsed = 0;
            _electionTimeout = _options.ElectionTicks + _random.Next(_options.ElectionTicks);
        }
        else
        {
            Reset(_term + 1);
            _role = RaftRole.Candidate;
            _vote = Self;
        }

        foreach (NodeId node in Configuration.Voters)
        {
            if (node != Self)
            {
                Send(
                    new RaftMessage
                    {
                        Kind = preVote ? RaftMessageKind.PreVote : RaftMessageKind.Vote,
                        From = Self,
                        To = node,
                        Term = preVote ? _term + 1 : _term,
                        Index = _log.LastIndex,
                        LogTerm = _log.LastTerm,
                        Transfer = transfer,
                    }
                );
            }
        }

        if (preVote)
        {
            RecordVote(Self, granted: true);
        }

        // The vote for itself counts once it is durable: see Advance.
    }

    private void HandleVoteRequest(RaftMessage message)
    {
        bool preVote = message.Kind == RaftMessageKind.PreVote;
        bool free = _vote == message.From || (_vote.IsNone && _leader.IsNone) || (preVote && message.Term > _term);
        bool granted = free && _log.IsUpToDate(message.Index, message.LogTerm);
        granted &= !Abstains && !LacksCommitted(message.Index, message.LogTerm);
        if (granted && !preVote)
        {
            _vote = message.From;
            _electionElapsed = 0;
        }

        Send(
            new RaftMessage
            {
                Kind = preVote ? RaftMessageKind.PreVoteResponse : RaftMessageKind.VoteResponse,
                From = Self,
                To = message.From,
                Term = granted ? message.Term : _term,
                Reject = !granted,
            }
        );
    }

    private void HandleVoteResponse(RaftMessage message)
    {
        bool preVote = message.Kind == RaftMessageKind.PreVoteResponse;
        if (_role != (preVote ? RaftRole.PreCandidate : RaftRole.Candidate))
        {
            return;
        }

        if (preVote && !message.Reject && message.Term != _term + 1)
        {
            return; // answers an earlier question
        }

        RecordVote(message.From, !message.Reject);
    }

    private void RecordVote(NodeId node, bool granted)
    {
        _votes.TryAdd(node, granted);
        int yes = 0,
            no = 0;
        foreach (NodeId voter in Configuration.Voters)
        {
            if (_votes.TryGetValue(voter, out bool vote))
            {
                yes += vote ? 1 : 0;
                no += vote ? 0 : 1;
            }
        }

        if (yes >= Configuration.Majority)
        {
            if (_role == RaftRole.PreCandidate)
            {
                Campaign(preVote: false, transfer: false);
            }
            else
            {
                BecomeLeader();
            }
        }
        else if (no > Configuration.Voters.Length - Configuration.Majority)
        {
            BecomeFollower(_term, NodeId.None);
        }
    }
}
