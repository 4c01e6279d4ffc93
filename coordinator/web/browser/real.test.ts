/** What somebody on duty sees and does, with jobs that run, are too slow, have failed, restart, and are over. */

import { existsSync } from 'node:fs';

import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';

import { barriers, launch, picture as take, watch } from './browser';
import { Cluster } from './cluster';

const MARKUP = `<img src=x onerror="alert(1)"> nightly`;

let cluster: Cluster;
let browser: Browser;
let page: Page;
let base: string;
let wrong: string[];
const jobs: Record<string, string> = {};

beforeAll(async () => {
  cluster = await Cluster.start();
  base = `http://${cluster.address}/`;
  const checkpoints = ['-D', 'execution.checkpointing.interval=2 s'];
  const restarts = ['fixed-delay.attempts=100', 'fixed-delay.delay=10 min', 'type=fixed-delay'];
  const patient = restarts.flatMap(pair => ['-D', `restart-strategy.${pair}`]);
  const once = ['-D', 'restart-strategy.type=none'];
  jobs.slow = await cluster.submit('payments', ['-p', '2', ...checkpoints], 'slow_service');
  jobs.failed = await cluster.submit(MARKUP, ['-p', '1', ...once], 'slow_service', '--fail-at', '50');
  jobs.restarting = await cluster.submit('refunds', ['-p', '1', ...patient], 'slow_service', '--fail-at', '50');
  jobs.batch = await cluster.submit('words', ['-p', '1'], 'word_count', '--mode', 'batch', '--input', import.meta.dirname);
  browser = await launch();
  page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
  wrong = watch(page, base);
  await page.goto(base);
});

afterAll(async () => {
  await browser?.close();
  await cluster?.end();
});

const text = (selector: string) => page.locator(selector).innerText();
/** Waits until there is such a text. A barrier passes a job that is too slow no faster than its records do. */
const see = (selector: string, text: string | RegExp) =>
  page.locator(selector).filter({ hasText: text }).first().waitFor({ timeout: 120_000 });
const picture = (name: string) => take(page, name, { [MARKUP]: 'nightly report', '<b>50</b>': '50', [cluster.folder]: '/data' });
/** A view as it is meant to be: readable by all. */
const shown = async (name: string): Promise<void> => {
  expect(await barriers(page), name).toEqual([]);
  await picture(name);
};
const open = (path: string) => page.goto(`${base}#/${path}`);

test('the first view is there soon, with an empty cache', async () => {
  const times = [];
  for (let round = 0; round < 5; round += 1) {
    const fresh = await browser.newPage();
    await fresh.goto(base, { waitUntil: 'commit' });
    const shownAt = await fresh.waitForFunction(() => document.querySelector('.job') && performance.now());
    times.push(Math.round(Number(await shownAt.jsonValue())));
    await fresh.close();
  }
  console.log(`first view after ${times.join(', ')} ms`);
  expect(Math.min(...times)).toBeLessThan(3_000);
});

test('jobs stand in order of trouble, each with the reason', async () => {
  await see('.job', /words.*finished/s);
  await see('.job', /payments.*is the bottleneck: backpressure upstream/s);
  await see('.job', /refunds.*Restarting after a failure in .*Fraud service.*no answer on payment <b>50<\/b>/s);
  const names = await page.locator('.job .name').allInnerTexts();
  expect(names.slice(0, 2).sort()).toEqual([MARKUP, 'refunds']);
  expect(names.slice(2)).toEqual(['payments', 'words']);
  await shown('jobs');
});

test('what users wrote stays text', async () => {
  expect(await page.locator('.job .name').filter({ hasText: 'nightly' }).innerText()).toBe(MARKUP);
  await open(`jobs/${jobs.failed}?view=exceptions`);
  await see('.exception .message', 'no answer on payment <b>50</b>');
  await see('.exception summary', 'Fraud service (1/1)');
  expect(await page.locator('main img, main b').count()).toBe(0);
  expect(await text('h1')).toBe(MARKUP);
  await shown('exceptions');
});

test('the graph marks the bottleneck, with the figures of the API', async () => {
  await open(`jobs/${jobs.slow}`);
  await see('.vertex.bottleneck', /Fraud service.*bottleneck.*busy/s);
  await see('.vertex', /Payments.*backpressure/s);
  await see('.vertex', /watermark .* behind/);
  const { vertices } = await cluster.ask<{ vertices: { id: string; name: string }[] }>(`jobs/${jobs.slow}`);
  const slow = vertices.find(vertex => vertex.name === 'Fraud service');
  expect(await page.locator('.vertex.bottleneck').getAttribute('href')).toContain(slow?.id);
  await see('.way text', /[1-9].*\/s/);
  await shown('job');
  await page.locator('.vertex.bottleneck').click();
  await see('section h2', 'Fraud service');
  expect(await page.locator('table[aria-label=Subtasks] tbody tr').count()).toBe(2);
  await see('table[aria-label=Operators] tr', /Fraud service.*[1-9].*\/s/s);
  await shown('subtasks');
});

test('latency and the flame graph show where the time goes', async () => {
  await page.getByRole('link', { name: 'Flame graph' }).click();
  await see('.flames button', /slow_service::.*process/);
  await shown('flames');
  await page.locator('.flames button').filter({ hasText: /^<?slow_service::/ }).first().click();
  await see('.flames > li > button', /slow_service::.*100 %/);
  await page.getByRole('link', { name: 'Latency' }).click();
  await see('table[aria-label="Latency by edge"] tr', /Payments.*Fraud service([5-9]\d|100) %/s);
  await see('.facts', /slowest path from source to sink ([\d.]+ s|\d{3} ms)/);
  await shown('latency');
});

test('a savepoint is taken by clicking', async () => {
  await page.getByRole('button', { name: 'Savepoint' }).click();
  await page.getByRole('button', { name: 'Take it' }).click();
  await see('.said', /Savepoint: done/);
  const folder = await text('.said .result');
  expect(existsSync(`${folder.replace(/^file:/, '')}/_metadata`), folder).toBe(true);
  await open(`jobs/${jobs.slow}?view=checkpoints`);
  await see('table[aria-label=Checkpoints] tr', /savepoint.*completed/s);
  await see('table[aria-label=Checkpoints] tr', /checkpoint.*completed/s);
  await see('.sizes', /Payments by shop [1-9]/);
  await shown('checkpoints');
  await page.locator('table[aria-label=Checkpoints] tr').filter({ hasText: 'completed' }).getByRole('link').first().click();
  await see('table[aria-label="Checkpoint by vertex"] tr', /Fraud service2 of 2/);
  await see('table[aria-label="Checkpoint by task"] tbody tr', /\d m?s/);
  expect(await barriers(page)).toEqual([]);
  await page.getByRole('link', { name: 'All checkpoints' }).click();
});

test('a job is rescaled by clicking', async () => {
  await page.getByRole('button', { name: 'Rescale' }).click();
  await page.getByLabel('Tasks of each vertex').fill('3');
  await page.getByRole('button', { name: 'Rescale it' }).click();
  await see('.said', /Rescale: done/);
  await see('.timeline', 'rescales (1)');
  await open(`jobs/${jobs.slow}`);
  await see('.vertex', /Fraud service.*× 3/s);
  const { vertices } = await cluster.ask<{ vertices: { parallelism: number }[] }>(`jobs/${jobs.slow}`);
  expect(vertices.map(vertex => vertex.parallelism)).toEqual([3, 3, 3]);
});

test('what is refused says why', async () => {
  await page.getByRole('button', { name: 'Rescale' }).click();
  await page.getByLabel('Tasks of each vertex').fill('100');
  await page.getByRole('button', { name: 'Rescale it' }).click();
  await see('.said.bad', /Rescale: failed.*slots/s);
});

test('workers, slots and logs are there, and logs are searched', async () => {
  await open('cluster');
  await see('table[aria-label=Workers] tr', /of 4.*MiB\d+\.\d\d of \d/);
  expect(await page.locator('table[aria-label=Workers] tbody tr').count()).toBe(2);
  await shown('cluster');
  await open('logs');
  await see('.log li', 'INFO');
  await page.keyboard.press('/');
  await page.keyboard.type('JOB STATE');
  await see('main [role=status]', /in the whole file/);
  const lines = await page.locator('.log li').allInnerTexts();
  expect(lines.length).toBeGreaterThan(3);
  expect(lines.filter(line => !line.includes('job state'))).toEqual([]);
});

test('a lost coordinator is noticed, and the page goes on when it is back', async () => {
  await open('jobs');
  await see('.job', 'payments');
  await cluster.stopCoordinator();
  await see('.lost', 'The coordinator does not answer.');
  expect(await page.locator('.job').count()).toBe(4);
  await cluster.startCoordinator();
  await page.locator('.lost').waitFor({ state: 'detached', timeout: 40_000 });
  await see('.job', /payments.*running/s);
});

test('a job is cancelled by clicking, once asked', async () => {
  await open(`jobs/${jobs.slow}`);
  await page.getByRole('button', { name: 'Cancel' }).click();
  await page.getByRole('button', { name: 'No' }).click();
  await page.getByRole('button', { name: 'Cancel' }).click();
  await page.getByRole('button', { name: 'Cancel it' }).click();
  await see('.chip', 'canceled');
});

test('the autoscaler gives its reasons', async () => {
  const settings = ['enabled=true', 'scaling.enabled=false', 'stabilization.interval=1 s', 'metrics.window=4 s'];
  const flags = ['execution.checkpointing.interval=2 s', ...settings.map(pair => `job.autoscaler.${pair}`)];
  const job = await cluster.submit('advised', ['-p', '1', ...flags.flatMap(pair => ['-D', pair])], 'slow_service');
  await open(`jobs/${job}`);
  await page.getByRole('link', { name: 'Scaling' }).click();
  await see('.facts', /advises/);
  await see('main section', /Advice.*busy.*Fraud service: parallelism 1 to [2-9]/s);
  await shown('scaling');
});

test('a SQL job shows its statement and the expressions of its operators', async () => {
  await cluster.sql(`
    SET 'pipeline.name' = 'filter';
    CREATE TABLE words (word STRING) WITH ('connector' = 'datagen', 'rows-per-second' = '5');
    CREATE TABLE nowhere (word STRING) WITH ('connector' = 'blackhole');
    INSERT INTO nowhere SELECT word FROM words WHERE word <> '<b>bold</b>'`);
  await open('jobs');
  // A job that starts changes its place in the list, and the click could reach its neighbour.
  await page.getByRole('searchbox').fill('filter');
  await expect.poll(() => page.locator('.job .name').allTextContents(), { timeout: 60_000 }).toEqual(['filter']);
  await page.locator('.job').click();
  await page.getByRole('link', { name: 'SQL' }).click();
  await see('pre', "WHERE word <> '<b>bold</b>'");
  expect(await barriers(page)).toEqual([]);
  await page.getByRole('link', { name: /^Calc/ }).click();
  await see('table[aria-label=Operators] tr', /Calc.*where=.*<b>bold<\/b>/s);
  expect(await page.locator('main b').count()).toBe(0);
});

test('the keyboard reaches everything, and a narrow screen needs no scrolling sideways', async () => {
  await page.setViewportSize({ width: 380, height: 700 });
  await open('jobs');
  await see('.job', 'payments');
  const isWide = await page.evaluate(() => document.documentElement.scrollWidth > innerWidth);
  expect(isWide).toBe(false);
  await page.locator('.job').first().focus();
  await page.keyboard.press('Enter');
  await see('nav[aria-label="Of this job"] a', 'Graph');
});

test('the page asked nobody but its coordinator, and ran nothing that was not its own', () => {
  expect(wrong).toEqual([]);
});
