/// <summary>The example of scheduled-jobs.md.</summary>
internal sealed class JobChecks : Checks
{
    public async Task An_invoice_that_is_due_gets_its_job()
    {
        await Grains.GetGrain<IInvoiceGrain>("17").SendAsync(DateTimeOffset.UtcNow);

        Assert.Equal("Invoice 17: remind is due.", await LoggedAsync("Invoice 17"));
    }
}
