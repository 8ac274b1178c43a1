namespace Behaviours.Running;

/// <summary>Waits for conditions. The limit is a number of looks, so it grows when the machine is busy.</summary>
public static class Wait
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    /// <summary>Waits for a step of the setup, for at least three minutes. The behaviour fails without it.</summary>
    public static async Task For(string what, Func<Task<bool>> condition)
    {
        if (!await LookAsync(1800, condition))
            throw new TimeoutException($"Waited in vain until {what}.");
    }

    /// <inheritdoc cref="For(string, Func{Task{bool}})"/>
    public static Task For(string what, Func<bool> condition) => For(what, () => Task.FromResult(condition()));

    /// <summary>Returns whether something happens. A "no" takes at least a minute.</summary>
    public static Task<bool> Whether(Func<Task<bool>> condition) => LookAsync(600, condition);

    /// <inheritdoc cref="Whether(Func{Task{bool}})"/>
    public static Task<bool> Whether(Func<bool> condition) => Whether(() => Task.FromResult(condition()));

    private static async Task<bool> LookAsync(int looks, Func<Task<bool>> condition)
    {
        for (var look = 0; look < looks; look++)
        {
            if (await condition())
                return true;
            await Task.Delay(Pause);
        }

        return false;
    }
}
