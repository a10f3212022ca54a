using Storage.Reactor;

namespace Storage.Nfs;

/// <summary>Keeps the groups that the gateway's name service has named for a share's users. Without an answer nothing
/// is guessed: the groups in a call could be more than a user has, and a mode can also give more to whoever is not in
/// a group.</summary>
internal sealed class UserGroups(INfsHost host, TimeProvider time)
{
    private const int MostUsers = 4096;
    private const int MostUnderWay = 64;

    // A busy user's groups are asked for again after half of this, so that no call has to wait.
    private static readonly TimeSpan s_valid = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_afterFailure = TimeSpan.FromSeconds(1);

    private readonly Dictionary<uint, User> _users = [];
    private int _underWay;

    /// <summary>A user's groups; null if they are not known in time.</summary>
    public async ValueTask<uint[]?> FindAsync(uint id)
    {
        User user = _users.GetValueOrDefault(id) ?? Add(id);
        if (
            user.LookUp.IsCompleted
            && !IsYounger(user.AnsweredAt, s_valid / 2)
            && !IsYounger(user.AskedAt, s_afterFailure)
            && _underWay < MostUnderWay
        )
        {
            user.AskedAt = time.GetTimestamp();
            (user.LookUp = LookUpAsync(id, user)).Watch();
        }

        if (!IsYounger(user.AnsweredAt, s_valid) && !user.LookUp.IsCompleted)
        {
            TimeSpan left = s_patience - time.GetElapsedTime(user.AskedAt!.Value);
            using var answered = new CancellationTokenSource();
            await Task.WhenAny(
                user.LookUp,
                Task.Delay(left > TimeSpan.Zero ? left : TimeSpan.Zero, time, answered.Token)
            );
            answered.Cancel();
            if (!user.LookUp.IsCompleted)
            {
                host.NoteGroupsUnknown("it does not answer");
            }
        }

        return IsYounger(user.AnsweredAt, s_valid) ? user.Groups : null;
    }

    private bool IsYounger(long? moment, TimeSpan age) => moment is { } then && time.GetElapsedTime(then) < age;

    private User Add(uint id)
    {
        if (_users.Count >= MostUsers)
        {
            _users.Remove(_users.Where(one => one.Value.LookUp.IsCompleted).MinBy(one => one.Value.AskedAt ?? 0).Key);
        }

        return _users[id] = new User();
    }

    private async Task LookUpAsync(uint id, User user)
    {
        _underWay++;
        try
        {
            user.Groups = await host.LookUpGroupsAsync(id);
            user.AnsweredAt = time.GetTimestamp();
        }
        catch (IOException e)
        {
            host.NoteGroupsUnknown(e.Message);
        }
        finally
        {
            _underWay--;
        }
    }

    private sealed class User
    {
        public uint[] Groups { get; set; } = [];

        public long? AskedAt { get; set; }

        public long? AnsweredAt { get; set; }

        public Task LookUp { get; set; } = Task.CompletedTask;
    }
}
