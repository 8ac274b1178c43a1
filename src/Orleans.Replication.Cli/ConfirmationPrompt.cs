namespace Orleans.Replication.Cli;

/// <summary>Asks the operator before a change.</summary>
internal static class ConfirmationPrompt
{
    /// <exception cref="AdminException">The answer is not yes, or the standard input has ended.</exception>
    public static async Task RequireAsync(string question, TextWriter errors, CancellationToken cancellationToken)
    {
        await errors.WriteAsync($"{question} [y/N] ", cancellationToken).ConfigureAwait(false);
        var answer = await Task.Run(Console.ReadLine, cancellationToken).WaitAsync(cancellationToken).ConfigureAwait(false);
        if (answer?.Trim().ToUpperInvariant() is not ("Y" or "YES"))
            throw new AdminException(ExitCodes.NotDone, "Nothing was changed. In a script, add --yes.");
    }
}
