using System.Security.Cryptography;
using Google.Protobuf;
using Storage.Block;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Luks;
using Storage.Mirror;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>
/// Derives keys from callers' passphrases, which is slow on purpose. Two derivations run at a time, off the loop, and
/// each identity has one turn at a time, so one caller cannot keep the others out. No passphrase is kept.
/// </summary>
/// <param name="cpu">Runs the derivations.</param>
/// <param name="firstSlotCost">What a guess at the passphrase of a new container costs; null for the default.</param>
internal sealed class Passphrases(CpuWorker cpu, LuksKeyCost? firstSlotCost = null)
{
    /// <summary>The most bytes of a passphrase, as in cryptsetup.</summary>
    public const int Longest = 8 << 20;

    /// <summary>The most requests of one identity that have a turn or wait for one.</summary>
    public const int MostWaiting = 64;

    // Enough for several slots of cryptsetup's default cost, and for 32 of ours.
    private const int MostMemoryKiB = 1 << 20;
    private const long MostSteps = 64_000_000;

    private readonly Places _derivations = new(2);
    private readonly Dictionary<string, Turns> _turns = new(StringComparer.Ordinal);

    /// <summary>Makes the header of a new LUKS2 container, with a new key for its data.</summary>
    /// <exception cref="ServiceException">The passphrase is empty or too long, or the caller is busy.</exception>
    public Task<NewContainer> MakeContainerAsync(ByteString passphrase, Caller caller, CancellationToken cancellation)
    {
        Check(passphrase, "passphrase");
        return InTurnAsync(caller, () => DeriveAsync(
                () =>
                {
                    byte[] key = LuksHeader.NewKey();
                    return new NewContainer(LuksHeader.Create(key, passphrase.Span, firstSlotCost), key);
                },
                cancellation
            ));
    }

    /// <summary>Finds the key of an encrypted volume's data.</summary>
    /// <exception cref="VolumeException">The passphrase opens no slot.</exception>
    /// <exception cref="ServiceException">As for <see cref="OpenAsync"/>.</exception>
    public Task<byte[]> UnlockAsync(
        KeySlots slots,
        ByteString passphrase,
        Caller caller,
        CancellationToken cancellation
    ) => OpenAsync(() => new(slots), passphrase, (read, known) => read.Unlock(known), caller, cancellation);

    /// <summary>Waits for the caller's turn, reads key slots, and tries a passphrase on them off the loop.</summary>
    /// <param name="read">Reads the slots. They take 16 MiB, which a request should not hold while it waits.</param>
    /// <param name="passphrase">The passphrase.</param>
    /// <param name="work">Gets the slots and a copy of the passphrase, which is cleared afterwards.</param>
    /// <param name="caller">Who asks.</param>
    /// <param name="cancellation">Gives up, unless the derivation has begun.</param>
    /// <exception cref="ServiceException">The passphrase is empty or too long, or the caller is busy, or the slots cost
    /// more than this process spends for another.</exception>
    public Task<T> OpenAsync<T>(
        Func<ValueTask<KeySlots>> read,
        ByteString passphrase,
        Func<KeySlots, byte[], T> work,
        Caller caller,
        CancellationToken cancellation
    )
    {
        Check(passphrase, "passphrase");
        return InTurnAsync(caller, async () =>
        {
            KeySlots slots = await read();
            if (caller.Principal != Principal.Inside)
            {
                RefuseCostly(slots.Header.EffortToUnlock());
            }

            byte[] copy = passphrase.ToByteArray();
            try
            {
                return await DeriveAsync(() => work(slots, copy), cancellation);
            }
            finally
            {
                CryptographicOperations.ZeroMemory(copy);
            }
        });
    }

    /// <summary>Runs a caller's work on key slots when its earlier work on key slots has ended.</summary>
    /// <exception cref="ServiceException">Too many of its requests wait.</exception>
    public async Task<T> InTurnAsync<T>(Caller caller, Func<Task<T>> work)
    {
        string name = caller.Principal.Name;
        Turns turns = _turns[name] = _turns.GetValueOrDefault(name) ?? new Turns();
        if (turns.Requests == MostWaiting)
        {
            throw new ServiceException(
                ErrorCode.Busy,
                $"{MostWaiting} requests of {name} wait for work on key slots: repeat this one when they have ended"
            );
        }

        turns.Requests++;
        try
        {
            T result = default!;
            await turns.Queue.RunAsync(async () => result = await work());
            return result;
        }
        finally
        {
            if (--turns.Requests == 0)
            {
                _turns.Remove(name);
            }
        }
    }

    /// <summary>Refuses a passphrase that is empty or too long.</summary>
    /// <param name="passphrase">The passphrase.</param>
    /// <param name="field">The request's field, for the refusal.</param>
    public static void Check(ByteString passphrase, string field)
    {
        if (passphrase.Length is 0 or > Longest)
        {
            throw new ServiceException(ErrorCode.Invalid, $"{field} needs 1 byte to {Longest >> 20} MiB");
        }
    }

    // Whoever can write a volume can put any cost into its header. A command spends only its own user's memory.
    private static void RefuseCostly(LuksEffort effort)
    {
        if (effort.MemoryKiB > MostMemoryKiB || effort.Steps > MostSteps)
        {
            throw new ServiceException(
                ErrorCode.Refused,
                $"the key slots of this volume need {effort.MemoryKiB >> 10} MiB and about {effort.Steps / 1_000_000} "
                    + $"s to open, and a request gets {MostMemoryKiB >> 10} MiB and {MostSteps / 1_000_000} s: use "
                    + "the command 'storage volume key', or remove slots by their numbers"
            );
        }
    }

    private async Task<T> DeriveAsync<T>(Func<T> work, CancellationToken cancellation)
    {
        T result = default!;
        await _derivations.RunAsync(async () =>
        {
            cancellation.ThrowIfCancellationRequested();
            result = await cpu.RunAsync(work);
        });
        return result;
    }

    private sealed class Turns
    {
        public Places Queue { get; } = new(1);

        public int Requests { get; set; }
    }
}

/// <summary>The beginning of a new encrypted volume.</summary>
/// <param name="Change">The container's header, and what to write for it.</param>
/// <param name="Key">The key of its data.</param>
internal sealed record NewContainer(LuksChange Change, byte[] Key);
