import { readFileSync } from 'node:fs';
import { defineConfig, type Plugin } from 'vite';

/** Of the coordinator that `npm run dev` asks. */
const coordinator = `http://${process.env.FLOTT_COORDINATOR ?? '127.0.0.1:8081'}`;

/** Writes the licences of the bundled packages. Vite's own list would miss graphlib, which comes inside dagre's bundle. */
const notices: Plugin = {
  name: 'notices',
  generateBundle() {
    const read = (path: string) => readFileSync(new URL(path, import.meta.url), 'utf8');
    const packages: Record<string, { version: string; dev?: boolean }> = JSON.parse(read('package-lock.json')).packages;
    const texts = Object.entries(packages)
      .filter(([folder, { dev }]) => folder && !dev)
      .map(([folder, { version }]) => `${folder.replace('node_modules/', '')} ${version}\n\n${read(`${folder}/LICENSE`)}`);
    const source = ["Flott's dashboard contains this software.", ...texts].join('\n\n');
    this.emitFile({ type: 'asset', fileName: 'notices.txt', source });
  },
};

export default defineConfig({
  plugins: [notices],
  // Below whatever prefix the coordinator serves the page.
  base: './',
  build: {
    // Inside the package that embeds it.
    outDir: '../dashboard',
    emptyOutDir: true,
    target: 'es2022',
    modulePreload: false,
    assetsInlineLimit: 0,
    cssCodeSplit: false,
    // Names that stay, since the coordinator knows its files by them.
    rollupOptions: { output: { entryFileNames: 'page.js', chunkFileNames: '[name].js', assetFileNames: 'page[extname]' } },
  },
  server: {
    proxy: {
      '^/(config|overview|jobs|taskmanagers|jobmanager|coordinators|sql-gateway)(/|\\?|$)': {
        target: coordinator,
        changeOrigin: true,
        // A coordinator lets pages of its own origin change something, and this one stands in for it.
        configure: proxy => proxy.on('proxyReq', request => request.removeHeader('origin')),
      },
    },
  },
  test: { include: ['test/*.test.ts'] },
} as Parameters<typeof defineConfig>[0]);
